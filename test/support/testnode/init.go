package testnode

import (
	"crypto/ed25519"
	"fmt"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
)

// InitCluster starts a cluster as `sealane init` sets one up, with TLS, authentication and a cluster key. The first
// node invites the others. The changes apply to every node, also to those that are invited later.
func (t *T) InitCluster(size int, change ...func(*server.Config)) *Cluster {
	t.Helper()
	return t.InitClusterAt(time.Now(), size, change...)
}

// InitClusterAt is InitCluster with an authority that was made at another time.
func (t *T) InitClusterAt(authorityMade time.Time, size int, change ...func(*server.Config)) *Cluster {
	t.Helper()
	c := t.Init(authorityMade, change...).Grow(size)
	t.alignClock(size)
	return c
}

// Init returns the first machine of a cluster from `sealane init`, which has not started.
func (t *T) Init(authorityMade time.Time, change ...func(*server.Config)) *Cluster {
	t.Helper()
	shared, err := trust.NewShared(nil, nil, authorityMade)
	t.Must(err)
	c := t.NewCluster(1, change...)
	c.Credentials = t.emptyCredentials()
	c.Credentials.Roots.AppendCertsFromPEM(shared.Trusted)
	c.Credentials.SetPrincipals(Admin)
	c.install(c.Machines["n1"], shared, trust.NewMemberKey())
	return c
}

// InitRestored is Init with a point of this cluster and a copy of its keys, as with `sealane init --keys`. The
// machines must be Persistent.
func (c *Cluster) InitRestored(location string, goal backup.Goal, shared trust.Shared) *Cluster {
	t := c.t
	t.Helper()
	restored := t.NewCluster(1, c.changes...)
	if c.crashable {
		restored.Crashable()
	}
	restored.Credentials = c.Credentials
	m := restored.Machines["n1"]
	m.Config.Shards = 0 // the backup decides
	restored.install(m, shared, trust.NewMemberKey())
	point, err := backup.FindPoint(t.Context(), location, goal, nil)
	t.Must(err)
	_, err = point.Restore(t.Context(), backup.RestoreOptions{DataDir: DataDir, NodeID: "n1", Logger: m.Log, FS: m.Disk})
	t.Must(err)
	return restored
}

// Grow starts the first node of a cluster from Init, which then invites the others.
func (c *Cluster) Grow(size int) *Cluster {
	c.t.Helper()
	c.Start("n1")
	for i := 2; i <= size; i++ {
		c.Enroll(c.Invite("n1", fmt.Sprint("n", i))).Start()
	}
	return c
}

// Invite asks a member for the token of a new node.
func (c *Cluster) Invite(through, id string) trust.Token {
	c.t.Helper()
	request := &sealanev1.CreateInvitationRequest{NodeId: id}
	invitation, err := c.Client(through).Cluster().CreateInvitation(c.t.Context(), request)
	c.t.Must(err)
	token, err := trust.ParseToken(invitation.GetToken())
	c.t.Must(err)
	return token
}

// Enroll redeems a token, and returns a new machine that joins when it is started.
func (c *Cluster) Enroll(token trust.Token) *Machine {
	c.t.Helper()
	member := trust.NewMemberKey()
	enrolled, address, err := token.Enroll(c.t.Context(), c.t.Dial, member)
	c.t.Must(err)
	m := c.Add(token.Node)
	for _, change := range c.changes {
		change(&m.Config)
	}
	m.Config.Shards = 0 // only a founder chooses the number
	m.Config.Join = address
	c.install(m, enrolled.Shared, member)
	m.Credentials.Write(PrincipalsFile, enrolled.Principals)
	return m
}

func (c *Cluster) install(m *Machine, shared trust.Shared, member ed25519.PrivateKey) {
	c.t.Helper()
	m.Credentials = c.Credentials.Copy()
	c.t.Must(m.Credentials.Create(shared, member))
	m.Config.CredentialsDir = string(m.Credentials.Dir)
	m.Config.AuthConfig = m.Credentials.Path(PrincipalsFile)
	m.Config.AuditLog = m.Credentials.Path("audit.log")
}

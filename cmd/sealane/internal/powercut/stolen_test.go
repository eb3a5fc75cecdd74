package powercut

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/secure"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testscale"
)

// loot is what a copy of a host's files has, and what was made with that before anybody knew of it.
type loot struct {
	callers map[string]secure.Caller // for the peer port
	cert    tls.Certificate
	bearers map[string]string // API keys and the token of a portal link
	tokens  []trust.Token
}

func TestCopyOfAHostGetsNothing(t *testing.T) {
	testscale.Check(t)
	for name, victim := range map[string]int{"first": 0, "joined": 2} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.grow(s.initFirst(" --set shards=2"))
				s.join("n4")
				s.awaitHealthy()
				s.useBackendKey()
				s.run(command{line: "stream apply -f -", input: "name: events"})
				s.t.Pause(2 * time.Second)
				h, since := s.members()[victim], time.Now()
				stolen := s.copyOf(h)
				s.destroy(h)
				s.t.Pause(10 * time.Second)

				s.operate("cluster remove --gone " + h.node)
				s.stopTraffic()
				s.inEveryState(func(target *host) { s.tryPeerPort(stolen, target) })

				stolen.tokens = append(stolen.tokens, s.token("accomplice"))
				s.startTraffic()
				output := s.replaceAdminKey(command{line: "cluster lock-out " + h.node + " --since " + since.Format(time.RFC3339)})
				s.stopTraffic()
				if failures := s.traffic[len(s.traffic)-1].load.Failures(); len(failures) > 0 {
					s.t.Errorf("submits have failed during the procedure: %q", failures)
				}
				if _, kept, _ := strings.Cut(output, "These stay"); !strings.Contains(kept, "backend") {
					s.t.Errorf("the output does not list the key that stays:\n%s", output)
				}
				s.inEveryState(func(target *host) {
					s.tryPeerPort(stolen, target)
					s.tryTokens(stolen, target)
					s.tryClientPorts(stolen, target)
				})
				s.audit()
			})
		})
	}
}

func (s *site) token(node string) trust.Token {
	token, err := trust.ParseToken(s.run(command{line: "cluster invite " + node}))
	s.t.Must(err)
	return token
}

// copyOf takes the files of a running host. The administrator's key counts as saved there, as it is on the first.
func (s *site) copyOf(h *host) *loot {
	copied := s.t.TempDir()
	s.t.Must(os.CopyFS(copied, os.DirFS(h.dir)))
	dir := trust.Dir(filepath.Join(copied, "credentials"))
	cert, err := tls.LoadX509KeyPair(dir.Path(trust.CertificateFile), dir.Path(trust.TLSKeyFile))
	s.t.Must(err)
	shared, err := dir.Shared()
	s.t.Must(err)
	node := secure.Caller{Cert: &cert, Vouchers: s.vouchersOf(h)}
	node.Ring, err = secret.Parse(shared.ClusterKeys)
	s.t.Must(err)
	node.Key, err = dir.MemberKey()
	s.t.Must(err)

	status := testapi.New(s.t, s.client()).Status()
	var incarnation uint64
	_, err = fmt.Sscanf(status.GetIncarnation(), "%x", &incarnation)
	s.t.Must(err)
	member := node
	for _, n := range status.GetNodes() {
		if n.GetId() == h.node {
			node.Replica = n.GetReplicaId()
		} else {
			member.Replica = n.GetReplicaId()
		}
	}
	emptied, older, invented := node, node, node
	emptied.Replica = h.node + "@0123456789abcdef"
	older.Vouchers = nil
	invented.Replica = "invented@0123456789abcdef"
	invented.Key = trust.NewMemberKey()
	invented.Vouchers, err = node.Vouchers.Vouch(node.Key, trust.PublicKey(invented.Key), incarnation, 1<<60)
	s.t.Must(err)

	link, err := s.client().Portal().CreatePortalLink(s.t.Context(), &sealanev1.CreatePortalLinkRequest{Streams: []string{"events"}})
	s.t.Must(err)
	return &loot{
		cert: cert,
		callers: map[string]secure.Caller{
			"the node": node, "the node with an empty directory": emptied, "the node with the older protocol": older,
			"the node under a member's name": member, "a node that it vouches for": invented,
		},
		bearers: map[string]string{
			"the administrator's key": s.admin.APIKey, "a portal link": link.GetToken(),
			"a new key for the cluster": s.createKey("spare", "cluster"), "a new key for reading": s.createKey("spy", "reader"),
		},
	}
}

func (s *site) vouchersOf(h *host) trust.Vouchers {
	f, err := h.machine.Disk.Open(filepath.Join(h.dataDir(), "MEMBERSHIP"))
	s.t.Must(err)
	defer f.Close()
	content, err := io.ReadAll(f)
	s.t.Must(err)
	var stored struct{ Vouchers []byte }
	s.t.Must(json.NewDecoder(bytes.NewReader(content)).Decode(&stored))
	return append(trust.Vouchers{}, stored.Vouchers...)
}

// inEveryState calls try for each node while it is healthy, has no leader, starts, and is refilled. The first cut comes
// before the nodes have flushed what they have just learnt.
func (s *site) inEveryState(try func(target *host)) {
	for _, h := range s.members() {
		try(h)
	}
	for _, h := range s.members() {
		s.begin()
		others := slices.DeleteFunc(s.members(), func(other *host) bool { return other == h })
		s.cutAndLeaveOff(others...)
		s.t.Pause(3 * time.Second)
		s.t.Note("test", "%s has no leader", h.node)
		try(h)

		s.cutAndLeaveOff(h)
		s.enable(h)
		s.t.Pause(time.Second)
		s.t.Note("test", "%s starts", h.node)
		try(h)

		s.cutAndLeaveOff(h)
		s.lose(h, "state")
		s.enable(h)
		s.t.Pause(time.Second)
		s.t.Note("test", "%s waits for its refill", h.node)
		try(h)
		s.begin()
		for _, other := range others {
			s.enable(other)
		}
		for range 8 {
			s.t.Pause(300 * time.Millisecond)
			try(h)
		}
		s.awaitHealthy()
	}
}

// checkRefusal requires that a node has got a call, and has not served it.
func (s *site) checkRefusal(target *host, what string, refusal error) {
	s.t.Helper()
	if refusal == nil || strings.Contains(refusal.Error(), "connection refused") {
		s.t.Fatalf("at %s, %s: the refusal is %v", target.node, what, refusal)
	}
}

func (s *site) tryPeerPort(stolen *loot, target *host) {
	for name, who := range stolen.callers {
		conn, disconnect := who.Connect(s.t, net.JoinHostPort(target.ip, "7452"))
		defer disconnect()
		for _, method := range secure.PeerCalls() {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
			_, refusal := secure.Open(ctx, conn, method)
			cancel()
			s.checkRefusal(target, name+" calls "+method, refusal)
		}
	}
}

func (s *site) tryTokens(stolen *loot, target *host) {
	for _, token := range stolen.tokens {
		token.Members = []string{net.JoinHostPort(target.ip, "7452")}
		token.Authority = s.authorityHash(target)
		_, _, refusal := token.Enroll(s.t.Context(), s.t.Dial, trust.NewMemberKey())
		s.checkRefusal(target, "the token of "+token.Node, refusal)
	}
}

// authorityHash returns what anybody can put into a token, since the authority's certificate is public.
func (s *site) authorityHash(h *host) []byte {
	token, err := s.sharedFiles(h).NewToken("any", nil)
	s.t.Must(err)
	return token.Authority
}

func (s *site) tryClientPorts(stolen *loot, target *host) {
	secured := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{stolen.cert}}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return s.t.Dial(ctx, address) }
	web := &http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: dial, TLSClientConfig: secured}}
	defer web.CloseIdleConnections()
	get := func(path, bearer string) error {
		request, err := http.NewRequest(http.MethodGet, "https://"+target.ip+":7451"+path, nil)
		s.t.Must(err)
		if bearer != "" {
			request.Header.Set("Authorization", "Bearer "+bearer)
		}
		response, err := web.Do(request)
		if err != nil {
			return err
		}
		if s.t.Must(response.Body.Close()); response.StatusCode == http.StatusOK {
			return nil
		}
		return fmt.Errorf("status %d", response.StatusCode)
	}
	try := func(name, bearer string) {
		for _, path := range []string{"/v1/cluster", "/v1/portal", "/metrics"} {
			s.checkRefusal(target, name+" gets "+path, get(path, bearer))
		}
		if bearer != "" && !strings.HasPrefix(bearer, "slk_") {
			return // the Go client sends only API keys
		}
		c := s.t.Client(target.ip+":7450", client.Options{TLS: secured, APIKey: bearer, FailFast: true})
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		_, refusal := c.Query().GetCaller(ctx, &sealanev1.GetCallerRequest{})
		s.checkRefusal(target, name+" over gRPC", refusal)
		s.t.Must(c.Close())
	}
	try("the node's certificate", "")
	for name, bearer := range stolen.bearers {
		try(name, bearer)
	}
}

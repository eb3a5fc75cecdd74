package powercut

import (
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/testnode"
)

// site is the hosts of one run, their power, and what their operator knows.
type site struct {
	t        *testnode.T
	choices  *rand.Rand // of the procedure, such as the node to remove
	receiver *robustness.Receiver
	traffic  []*traffic
	outages  sync.WaitGroup

	// Only the operator uses these.
	settings    string        // flags for every init
	clockError  time.Duration // of every new host
	admin       cli.Context
	backendKey  string // if it is set, the traffic uses this key and not the administrator's
	destination string // of the traffic
	addresses   int
	operations  int

	mu       sync.Mutex
	random   *rand.Rand // of the cuts
	hosts    []*host
	former   []*host // lost or removed
	fuse     fuse
	cuts     int
	deadline time.Time
}

func newSite(t *testnode.T, seed uint64) *site {
	s := &site{
		t:        t,
		choices:  rand.New(rand.NewPCG(seed, 1)),
		random:   rand.New(rand.NewPCG(seed, 2)),
		receiver: robustness.StartReceiverAt(t.Listen(), seed),
		settings: " --set allow-loopback-destinations=true", // for the receiver
	}
	s.receiver.Calm()
	s.begin()
	return s
}

// close ends everything that the run has started.
func (s *site) close() {
	s.stopTraffic()
	s.mu.Lock()
	s.fuse = fuse{}
	all := slices.Concat(s.hosts, s.former)
	for _, h := range all {
		h.enabled = false
		h.kill()
	}
	s.mu.Unlock()
	s.outages.Wait()
	for _, h := range all {
		h.ended.Wait()
	}
	s.receiver.Close()
}

// forget takes a host out of the cluster's. The caller holds the site's lock.
func (s *site) forget(h *host) {
	s.hosts = slices.DeleteFunc(s.hosts, func(other *host) bool { return other == h })
	s.former = append(s.former, h)
}

func (s *site) members() []*host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.hosts)
}

func (s *site) anyMember() *host {
	members := s.members()
	return members[s.choices.IntN(len(members))]
}

// clientAddresses returns the gRPC addresses of the nodes that should run.
func (s *site) clientAddresses() (addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.hosts {
		if h.enabled {
			addresses = append(addresses, net.JoinHostPort(h.ip, "7450"))
		}
	}
	return addresses
}

func (s *site) environment() []string {
	return []string{
		"SEALANE_ADDR=" + strings.Join(s.clientAddresses(), ","),
		"SEALANE_CLIENT_TLS_CA=" + s.admin.CA,
		"SEALANE_API_KEY=" + s.admin.APIKey,
	}
}

// initHost runs init for a new host.
func (s *site) initHost(node, flags, token string) *host {
	h := s.newHost(node)
	h.machine.Clock.Step(s.clockError, 0)
	s.run(command{line: "init --dir " + h.dir + " --advertise " + h.ip + s.settings + flags, input: token, on: h})
	return h
}

// initFirst runs init for the first host of a cluster, and takes the administrator's key from the context there.
func (s *site) initFirst(flags string) *host {
	h := s.initHost("n1", flags, "")
	contexts, err := (&cli.App{Env: []string{"HOME=" + h.dir}}).Contexts()
	s.t.Must(err)
	s.admin = contexts.All[h.ip]
	s.admin.CA = s.copyFile(s.admin.CA, s.t.TempDir())
	return h
}

func (s *site) copyFile(path, dir string) string {
	contents, err := os.ReadFile(path)
	s.t.Must(err)
	copied := filepath.Join(dir, filepath.Base(path))
	s.t.Must(os.WriteFile(copied, contents, 0o600))
	return copied
}

// join invites a node, sets up its host and starts it.
func (s *site) join(node string) {
	token := s.run(command{line: "cluster invite " + node})
	s.enable(s.initHost(node, " --token-file -", token))
}

// edit replaces a text in the settings of a host.
func (s *site) edit(h *host, old, new string) {
	text, err := os.ReadFile(h.settings())
	s.t.Must(err)
	if !strings.Contains(string(text), old) {
		s.t.Fatalf("the settings of %s lack %q:\n%s", h.node, old, text)
	}
	s.t.Must(os.WriteFile(h.settings(), []byte(strings.ReplaceAll(string(text), old, new)), 0o600))
}

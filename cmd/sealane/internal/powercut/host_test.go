package powercut

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/cmd/sealane/internal/nodes"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/test/support/testnode"
)

// host is one machine. Its settings, credentials and home are real files, and its data directory is in memory.
type host struct {
	node    string
	dir     string
	machine *testnode.Machine
	ended   sync.WaitGroup // its processes, also those that lost power and are still closing
	cloning sync.Mutex     // see clonable

	// The site's lock guards the rest.
	ip      string
	enabled bool // the node starts when the power returns
	removed bool // the node may stop by itself, because it is being removed
	dark    bool // it has no power
	cuts    int
	process *process
}

// process is one run of a node.
type process struct {
	*testnode.Process
	stop   context.CancelFunc
	killed bool // the site's lock guards it
}

// hostsByDir finds the host that a real file belongs to.
var hostsByDir sync.Map

type hostAtSite struct {
	site *site
	host *host
}

func (s *site) newHost(node string) *host {
	h := &host{node: node, dir: s.t.TempDir(), machine: s.t.NewMachine(node), ip: s.nextIP()}
	h.machine.Disk = vfs.NewCrashableMem()
	hostsByDir.Store(h.dir, hostAtSite{s, h})
	s.t.Cleanup(func() { hostsByDir.Delete(h.dir) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts = append(s.hosts, h)
	return h
}

// nextIP returns an address from the range for documentation. The hosts are not on loopback, so their certificates
// must name them.
func (s *site) nextIP() string {
	s.addresses++
	return fmt.Sprint("192.0.2.", s.addresses)
}

func (h *host) settings() string { return filepath.Join(h.dir, "sealane.yaml") }
func (h *host) dataDir() string  { return filepath.Join(h.dir, "data") }

// diskOf returns the host's disk as it is until the next cut. The caller holds the site's lock.
func (s *site) diskOf(h *host) vfs.FS {
	cuts := h.cuts
	return errorfs.Wrap(clonable{h.machine.Disk, &h.cloning}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch op.Kind {
		case errorfs.OpFileSync, errorfs.OpFileSyncData:
			s.beforeWrite(h, cuts, syncs)
		case errorfs.OpRename, errorfs.OpRemove, errorfs.OpRemoveAll:
			s.beforeWrite(h, cuts, files)
		}
		return nil
	}))
}

// clonable keeps a cut out of the two calls in which MemFS takes its lock twice, where cloning it would hang.
type clonable struct {
	vfs.FS
	cloning *sync.Mutex
}

func (c clonable) Link(from, to string) error {
	c.cloning.Lock()
	defer c.cloning.Unlock()
	return c.FS.Link(from, to)
}

func (c clonable) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	c.cloning.Lock()
	defer c.cloning.Unlock()
	return c.FS.ReuseForWrite(from, to, category)
}

// enable does what `systemctl enable --now sealane` does.
func (s *site) enable(h *host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.enabled = true
	s.start(h)
}

// start runs the node of an enabled host that has power. The caller holds the site's lock.
func (s *site) start(h *host) {
	if !h.enabled || h.dark || h.process != nil {
		return
	}
	cfg, err := nodes.ReadSettings(h.settings(), nil)
	if err != nil {
		s.t.Errorf("%s does not start: %v", h.node, err)
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	p := &process{stop: stop}
	ip := h.ip
	cfg.Seams.FS = s.diskOf(h)
	cfg.Seams.Listen = func(address string) (net.Listener, error) { return p.Network.Listen(ip + address) }
	h.machine.Config = cfg
	p.Process = h.machine.Boot()
	h.process = p
	s.t.Note("host", "%s starts at %s", h.node, ip)
	h.ended.Go(func() { s.exited(h, p, p.run(ctx)) })
}

// run returns the error with which the node has stopped by itself, or nil.
func (p *process) run(ctx context.Context) (err error) {
	if err := p.Open(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	select {
	case <-ctx.Done():
	case err = <-p.Node.Failed():
	}
	closing, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(err, p.Node.Close(closing))
}

// exited judges the end of a process. A supervisor would hide a node that stops by itself, so the test has none.
func (s *site) exited(h *host, p *process, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.killed {
		return
	}
	p.Network.Kill(false)
	h.process = nil
	s.t.Note("host", "%s has stopped: %v", h.node, err)
	if h.removed && errors.Is(err, apierr.ErrRemoved) {
		h.enabled = false
	} else if err != nil {
		s.t.Errorf("%s has stopped: %v", h.node, err)
	}
}

// disable does what `systemctl disable --now sealane` does. It returns once the host has power and no process.
func (s *site) disable(h *host) {
	s.mu.Lock()
	h.enabled = false
	if h.process != nil {
		h.process.stop()
	}
	s.mu.Unlock()
	h.ended.Wait()
	s.awaitPower(h)
}

// destroy ends a host for good, without a word to the others.
func (s *site) destroy(h *host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Note("host", "%s is lost", h.node)
	h.enabled = false
	h.kill()
	s.forget(h)
}

// kill cuts the host's process off. Its goroutines go on for a while, but reach nobody. The caller holds the site's lock.
func (h *host) kill() {
	if p := h.process; p != nil {
		p.killed = true
		p.Network.Kill(true)
		p.stop()
		h.process = nil
	}
}

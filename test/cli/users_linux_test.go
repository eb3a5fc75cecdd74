package cli

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
)

// user is the ID of a user who needs no account.
type user uint32

const (
	nodeUser  user = 4001
	otherUser user = 4002

	otherUserRefusal = "serves only its own user (uid 4001) and root, not uid 4002"
)

// sharedHost is a directory that every user can reach, with a copy of the binary.
type sharedHost struct {
	t           *testing.T
	dir, binary string
}

func newSharedHost(t *testing.T) *sharedHost {
	built := programs.Sealane(t)
	if os.Geteuid() != 0 {
		t.Skip("SKIPPED: acting as other users needs root")
	}
	h := &sharedHost{t: t, dir: t.TempDir()}
	h.binary = filepath.Join(h.dir, "sealane")
	realnode.Run(t, exec.Command("install", "-m755", built, h.binary))
	check(t, os.Chmod(h.dir, 0o755))
	check(t, os.Chmod(filepath.Dir(h.dir), 0o755))
	return h
}

func (u user) attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(u), Gid: uint32(u)}, Pdeathsig: syscall.SIGKILL}
}

// node prepares a node of a user, in a data directory that was made as mkdir makes it.
func (h *sharedHost) node(u user, id string, flags ...string) *realnode.Node {
	n := realnode.New(h.t, flags...)
	n.ID = id
	n.Binary = h.binary
	n.Dir = filepath.Join(h.dir, id)
	check(h.t, os.Mkdir(n.Dir, 0o755))
	check(h.t, os.Chown(n.Dir, int(u), int(u)))
	n.StartCommand = func(cmd *exec.Cmd) error {
		cmd.SysProcAttr = u.attributes()
		return cmd.Start()
	}
	return n
}

func (h *sharedHost) run(u user, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(h.t.Context(), program, args...)
	cmd.Dir = h.dir
	cmd.Env = []string{"HOME=" + h.dir}
	cmd.SysProcAttr = u.attributes()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// dial connects with a socket that belongs to the user.
func (u user) dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (failed error) {
		if err := raw.Control(func(fd uintptr) { failed = syscall.Fchown(int(fd), int(u), int(u)) }); err != nil {
			return err
		}
		return failed
	}}
	return dialer.DialContext(ctx, "tcp", address)
}

// request makes an HTTP request, and requires a status and a part of the body.
func (u user) request(t *testing.T, method, url, token string, wantStatus int, want string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+url, nil)
	check(t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return u.dial(ctx, address) },
	}
	response, err := transport.RoundTrip(r)
	check(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(t, err)
	if response.StatusCode != wantStatus || !strings.Contains(string(body), want) {
		t.Errorf("%s %s as %d: %d %.300s; want %d with %q", method, url, u, response.StatusCode, body, wantStatus, want)
	}
}

func (u user) grpc(t *testing.T, address string) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithContextDialer(u.dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	t.Cleanup(func() { check(t, conn.Close()) })
	return conn
}

func TestOtherUsersGetOnlyHealthMetricsAndThePortal(t *testing.T) {
	h := newSharedHost(t)
	monitor, profiles := realnode.FreeAddress(t), realnode.FreeAddress(t)
	n := h.node(nodeUser, "n1", "--monitor-addr", monitor, "--profile-addr", profiles)
	n.Start()

	for _, u := range []user{0, nodeUser} {
		if out, err := h.run(u, h.binary, "message", "list", "--addr", n.GRPC); err != nil {
			t.Errorf("the CLI as %d: %v\n%s", u, err, out)
		}
		u.request(t, "GET", n.HTTP+"/v1/messages", "", http.StatusOK, "messages")
		u.request(t, "GET", profiles+"/debug/pprof/", "", http.StatusOK, "heap")
	}
	out, err := h.run(otherUser, h.binary, "message", "list", "--addr", n.GRPC)
	for _, want := range []string{"OTHER_USER", otherUserRefusal, "sudo", "sealane init", "--trust-local-users"} {
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("the CLI as another user: %v, want %q\n%s", err, want, out)
		}
	}
	refusesEveryMethod(t, otherUser.grpc(t, n.GRPC))
	refusesEveryPath(t, n)
	servesThePortal(t, n)
	otherUser.request(t, "GET", profiles+"/debug/pprof/heap", "", http.StatusForbidden, otherUserRefusal)
	otherUser.request(t, "GET", monitor+"/metrics", "", http.StatusOK, "sealane_")
	otherUser.request(t, "GET", monitor+"/v1/messages", "", http.StatusNotFound, "")
	for _, name := range []string{"log", "state"} {
		if out, err := h.run(otherUser, "ls", filepath.Join(n.Dir, name)); err == nil {
			t.Errorf("another user can enter the directory %s:\n%s", name, out)
		}
	}

	n.Stop()
	n.Start("--trust-local-users")
	if out, err := h.run(otherUser, h.binary, "message", "list", "--addr", n.GRPC); err != nil {
		t.Errorf("the CLI as a trusted user: %v\n%s", err, out)
	}
	otherUser.request(t, "GET", n.HTTP+"/v1/messages", "", http.StatusOK, "messages")
	otherUser.request(t, "GET", profiles+"/debug/pprof/", "", http.StatusOK, "heap")
}

func refusesEveryMethod(t *testing.T, conn *grpc.ClientConn) {
	methods := []string{"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"}
	protoregistry.GlobalFiles.RangeFilesByPackage("sealane.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			service := f.Services().Get(i)
			for j := range service.Methods().Len() {
				methods = append(methods, "/"+string(service.FullName())+"/"+string(service.Methods().Get(j).Name()))
			}
		}
		return true
	})
	if len(methods) < 50 {
		t.Fatalf("found only %d methods", len(methods))
	}
	for _, method := range methods {
		err := conn.Invoke(t.Context(), method, &emptypb.Empty{}, &emptypb.Empty{})
		want := otherUserRefusal
		if strings.HasSuffix(method, "/GetPortal") || strings.HasSuffix(method, "/SignTestEvent") {
			want = "the token of a portal link"
		}
		if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", method, err)
		}
	}
	_, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
	check(t, err)
}

func refusesEveryPath(t *testing.T, n *realnode.Node) {
	open := map[string]int{
		"/healthz": http.StatusOK, "/readyz": http.StatusOK, "/metrics": http.StatusOK, "/portal/": http.StatusOK,
		"/portal": http.StatusMovedPermanently,
	}
	for _, pattern := range access.Patterns() {
		method, path, found := strings.Cut(pattern, " ")
		if !found {
			method, path = "GET", pattern+"destinations"
		}
		path = strings.NewReplacer("{$}", "", "{name}", "a", "{id}", "a").Replace(path)
		if code, ok := open[path]; ok {
			otherUser.request(t, method, n.HTTP+path, "", code, "")
		} else {
			otherUser.request(t, method, n.HTTP+path, "", http.StatusForbidden, "OTHER_USER")
		}
	}
}

// servesThePortal calls as a reverse proxy does, which runs as another user.
func servesThePortal(t *testing.T, n *realnode.Node) {
	realnode.HTTP(t, "PUT", "http://"+n.HTTP+"/v1/streams/events", "{}")
	var link struct{ Token string }
	created := realnode.HTTP(t, "POST", "http://"+n.HTTP+"/v1/portalLinks", `{"streams": ["events"]}`)
	check(t, json.Unmarshal([]byte(created), &link))
	otherUser.request(t, "GET", n.HTTP+"/portal/v1/destinations", link.Token, http.StatusOK, "destinations")
	otherUser.request(t, "GET", n.HTTP+"/portal/v1/destinations", "", http.StatusUnauthorized, "CREDENTIAL_REQUIRED")
	otherUser.request(t, "GET", n.HTTP+"/v1/destinations", "slp_made_up", http.StatusUnauthorized, "CREDENTIAL_INVALID")
	otherUser.request(t, "GET", n.HTTP+"/v1/namespaces", link.Token, http.StatusForbidden, "ROLE_REQUIRED")
}

func TestOnlyTheSameUsersNodesJoin(t *testing.T) {
	h := newSharedHost(t)
	first := h.node(nodeUser, "n1")
	first.Start()

	// This node trusts the first one, so the refusal is that of the first one's peer port.
	stranger := h.node(otherUser, "n2", "--shards=0", "--join", first.Peer, "--trust-local-users")
	stranger.Launch()
	stranger.Await(t, otherUserRefusal)
	stranger.Kill()
	h.node(nodeUser, "n3", "--shards=0", "--join", first.Peer).Start()
}

func TestNodeCallsNoPeerOfAnotherUser(t *testing.T) {
	h := newSharedHost(t)
	stranger := h.node(otherUser, "n1", "--trust-local-users")
	stranger.Start()
	joining := h.node(nodeUser, "n2", "--shards=0", "--join", stranger.Peer)
	joining.Launch()
	joining.Await(t, otherUserRefusal)
	joining.Kill()
	joining.Start("--trust-local-users")
}

func TestPeersWithTLSMayBeOfAnyUser(t *testing.T) {
	h := newSharedHost(t)
	dir := filepath.Join(h.dir, "credentials")
	realnode.Run(t, realnode.Command(t, "certs", "dev", dir))
	realnode.Run(t, exec.Command("chmod", "-R", "a+rX", dir))
	flags := []string{"--tls-cert", dir + "/node.pem", "--tls-key", dir + "/node.key", "--tls-ca", dir + "/ca.pem"}
	first := h.node(nodeUser, "n1", flags...)
	first.Start()
	h.node(otherUser, "n2", append(flags, "--shards=0", "--join", first.Peer)...).Start()
	otherUser.request(t, "GET", first.HTTP+"/v1/messages", "", http.StatusForbidden, otherUserRefusal)
}

// In a user namespace, all users from outside have the ID 65534. Here that is the node's own ID too.
func TestUsersOutsideTheUserNamespaceAreUnknown(t *testing.T) {
	h := newSharedHost(t)
	n := h.node(nodeUser, "n1")
	n.StartCommand = func(cmd *exec.Cmd) error {
		const nobody user = 65534
		cmd.SysProcAttr = nobody.attributes()
		cmd.SysProcAttr.Credential.NoSetGroups = true
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: int(nobody), HostID: int(nodeUser), Size: 1}}
		cmd.SysProcAttr.GidMappings = cmd.SysProcAttr.UidMappings
		return cmd.Start()
	}
	if out, err := exec.Command("unshare", "--user", "true").CombinedOutput(); err != nil {
		t.Skipf("SKIPPED: this machine has no user namespaces: %s", out)
	}
	n.Start()
	otherUser.request(t, "GET", n.HTTP+"/v1/messages", "", http.StatusForbidden, "outside the node's user namespace")
}

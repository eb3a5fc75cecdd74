package integration

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/replication/peer/peertest"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/internal/programs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/testscale"
	"github.com/sealane/sealane/internal/testwait"
)

// startProgram runs a server on a free loopback port until the test ends, and returns its address. {port} and {dir}
// are replaced in its arguments and its configuration, whose file is its last argument.
func startProgram(t *testing.T, name, configuration string, args ...string) string {
	t.Helper()
	program, dir := programs.Find(t, name), t.TempDir()
	address, err := peertest.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(address)
	file := filepath.Join(dir, "configuration")
	fill := strings.NewReplacer("{port}", port, "{dir}", dir).Replace
	for i := range args {
		args[i] = fill(args[i])
	}
	if err := os.WriteFile(file, []byte(fill(configuration)), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, append(args, file)...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed when the test's context ends
	testwait.Until(t, name+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return address
}

func startNginx(t *testing.T, server string) string {
	return startProgram(t, "nginx", `daemon off; master_process off; pid {dir}/pid; error_log stderr crit; events {}
		http {
			access_log off; client_body_temp_path {dir}; proxy_temp_path {dir};
			fastcgi_temp_path {dir}; uwsgi_temp_path {dir}; scgi_temp_path {dir};
			server { `+server+` }
		}`, "-c")
}

// loopbackIdentity writes a self-signed certificate for 127.0.0.1 and its key.
func loopbackIdentity(t *testing.T) (cert, key string) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	der, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	write := func(kind string, der []byte) string {
		file := filepath.Join(t.TempDir(), "pem")
		if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	return write("CERTIFICATE", s.Certificate().Raw), write("PRIVATE KEY", der)
}

func TestNginxRequiresAClientCertificate(t *testing.T) {
	t.Parallel()
	cert, key := loopbackIdentity(t)
	address := startNginx(t, fmt.Sprintf(`listen 127.0.0.1:{port} ssl http2; ssl_verify_client on;
		ssl_certificate %[1]s; ssl_client_certificate %[1]s; ssl_certificate_key %[2]s; return 204;`, cert, key))
	n := open(t, t.TempDir())
	for name, settings := range map[string]string{"default": "", "http1": `version: "1.1" omit_response_body: true`} {
		d := &sealanev1.Destination{}
		text := fmt.Sprintf(`name: %q http { url: "https://%s" tls { ca { file: %q } } %s }`, name, address, cert, settings)
		if err := prototext.Unmarshal([]byte(text), d); err != nil {
			t.Fatal(err)
		}
		n.apply(t, d)
		n.submit(t, name, nil)
		testwait.Until(t, "the message waits and the lane names the cause", func() bool {
			l := n.lane(t, name)
			return l.GetScheduled() == 1 && l.GetTargets()[0].GetCircuit().GetLastErrorClass() == "TLS_CLIENT_CERTIFICATE"
		})
	}
}

// nginx responds 502 for 20 s while its upstream is down. With at-least-once, nobody has to do anything.
func TestOutageBehindNginx(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	const messages, every = 200, 100 * time.Millisecond
	var up atomic.Bool
	var seen sync.Map
	upstream := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if !up.Load() {
			panic(http.ErrAbortHandler)
		}
		seen.Store(r.Header.Get("Webhook-Id"), true)
	})
	address := startNginx(t, "listen 127.0.0.1:{port}; location / { proxy_pass "+upstream+"; }")
	n, d := open(t, t.TempDir()), webhook("out", "http://"+address)
	d.Uncertainty = &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, AcceptDuplicates: true}
	n.apply(t, d)
	var ids []string
	for tick := time.Tick(every); len(ids) < messages; <-tick {
		ids = append(ids, n.submit(t, "out", nil).GetMessageId())
	}
	if l := n.lane(t, "out"); l.GetUncertain() == 0 {
		t.Errorf("the outage left nothing uncertain: %v", l)
	}
	up.Store(true)
	back := time.Now()
	testwait.Until(t, "delivery resumes", func() bool { return n.lane(t, "out").GetKept().GetDelivered() > 0 })
	resumed := time.Since(back)
	testwait.Until(t, "all are delivered", func() bool { return n.lane(t, "out").GetKept().GetDelivered() == messages })
	t.Logf("resumed after %s, all %d delivered after %s", resumed, messages, time.Since(back))
	for _, id := range ids {
		if _, ok := seen.Load(id + "-1"); !ok {
			t.Errorf("%s never arrived", id)
		}
	}
}

// distant returns an address that reaches another with a delay in each direction, for closes too.
func distant(t *testing.T, to string, delay time.Duration) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	relay := func(dst, src net.Conn) {
		defer dst.Close()
		for buf := make([]byte, 64<<10); ; {
			n, err := src.Read(buf)
			<-time.After(delay)
			if _, failed := dst.Write(buf[:n]); err != nil || failed != nil {
				return
			}
		}
	}
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			go relay(near, far)
			go relay(far, near)
		}
	}()
	return l.Addr().String()
}

// Node's default server closes a connection that was idle for 5 or 6 s, depending on its version. The lanes' intervals
// cover that range in steps smaller than the round trip, so some would send just as it closes.
func TestIdleClosesOfNode(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	const lanes = 100
	each := uint64(testscale.Pick(2, 5)) // each further message waits five seconds for Node to close the connection
	address := distant(t, startProgram(t, "node",
		`require("http").createServer((req, res) => req.resume().on("end", () => res.end())).listen({port}, "127.0.0.1")`,
	), 40*time.Millisecond)
	n := open(t, t.TempDir())
	for i := range lanes {
		name, interval := fmt.Sprint("d", i), 4700*time.Millisecond+time.Duration(i)*15*time.Millisecond
		n.apply(t, webhook(name, "http://"+address))
		for k := range time.Duration(each) {
			req := &sealanev1.SubmitRequest{Destination: name, DeliverAt: timestamppb.New(time.Now().Add(k * interval))}
			if _, err := n.delivery.Submit(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
	}
	var uncertain uint64
	for i := range lanes {
		var l *sealanev1.Lane
		testwait.Until(t, "all were sent", func() bool {
			l = n.lane(t, fmt.Sprint("d", i))
			return l.GetKept().GetDelivered()+l.GetUncertain() == each
		})
		uncertain += l.GetUncertain()
	}
	if uncertain > 0 {
		t.Errorf("%d of %d messages are UNCERTAIN", uncertain, lanes*each)
	}
}

func TestThroughTinyproxy(t *testing.T) {
	t.Parallel()
	proxy := startProgram(t, "tinyproxy", "Listen 127.0.0.1\nPort {port}\nBasicAuth sealane hunter2\n", "-d", "-c")
	var requests atomic.Int32
	receiver := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.Header.Get("Proxy-Authorization") != "" {
			t.Error("the receiver got the proxy's credentials")
		}
	})
	send := func(password string) *node {
		n := open(t, t.TempDir(), func(cfg *server.Config) { cfg.EgressProxy = "http://sealane:" + password + "@" + proxy })
		n.apply(t, webhook("out", receiver))
		n.submit(t, "out", nil)
		return n
	}
	refused := send("mistyped")
	testwait.Until(t, "the lane names the proxy", func() bool { return strings.Contains(refused.lane(t, "out").String(), "PROXY") })
	if l := refused.lane(t, "out"); l.GetScheduled() != 1 || requests.Load() != 0 || strings.Contains(l.String(), "mistyped") {
		t.Errorf("%d requests with a wrong password: %v", requests.Load(), l)
	}
	n := send("hunter2")
	testwait.Until(t, "it is delivered", func() bool { return n.lane(t, "out").GetKept().GetDelivered() == 1 })
	if got := requests.Load(); got != 1 {
		t.Errorf("%d requests, want 1", got)
	}
}

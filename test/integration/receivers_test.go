package integration

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// startProgram runs a server on a free loopback port until the test ends, and returns its address. {port} and {dir}
// are replaced in its arguments and its configuration, whose file is its last argument.
func startProgram(t *testing.T, name, configuration string, args ...string) string {
	t.Helper()
	program, dir := programs.Find(t, name), t.TempDir()
	address := realnode.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	file := filepath.Join(dir, "configuration")
	fill := strings.NewReplacer("{port}", port, "{dir}", dir).Replace
	for i := range args {
		args[i] = fill(args[i])
	}
	must(t, os.WriteFile(file, []byte(fill(configuration)), 0o600))
	realnode.StartServer(t, address, exec.Command(program, append(args, file)...))
	return address
}

// startNginx starts nginx with one server block that listens on 127.0.0.1:{port}, and returns its address.
func startNginx(t *testing.T, server string) string {
	address := realnode.FreeAddress(t)
	realnode.StartNginx(t, address, "server { "+strings.ReplaceAll(server, "127.0.0.1:{port}", address)+" }")
	return address
}

func TestNginxRequiresAClientCertificate(t *testing.T) {
	t.Parallel()
	cert, key := testcert.SelfSigned("peer", testcert.Authority).Files(t)
	address := startNginx(t, fmt.Sprintf(`listen 127.0.0.1:{port} ssl http2; ssl_verify_client on;
		ssl_certificate %[1]s; ssl_client_certificate %[1]s; ssl_certificate_key %[2]s; return 204;`, cert, key))
	n := open(t, t.TempDir())
	for name, settings := range map[string]string{"default": "", "http1": `, "version": "1.1", "omit_response_body": true`} {
		n.Define(`{"name": %q, "http": {"url": "https://%s", "tls": {"ca": {"file": %q}}%s}}`, name, address, cert, settings)
		n.Send(name, "")
		n.AwaitLane(name, "the message waits and the lane names the cause", func(l *sealanev1.Lane) bool {
			return l.GetScheduled() == 1 && l.GetTargets()[0].GetCircuit().GetLastErrorClass() == "TLS_CLIENT_CERTIFICATE"
		})
	}
}

// nginx responds 502 for 20 s while its upstream is down. With at-least-once, nobody has to do anything.
func TestOutageBehindNginx(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	const messages, every = 200, 100 * time.Millisecond
	upstream := testreceiver.Start(t, testreceiver.Always(testreceiver.Dropped))
	address := startNginx(t, "listen 127.0.0.1:{port}; location / { proxy_pass "+upstream.URL+"; }")
	n, d := open(t, t.TempDir()), testapi.Webhook("out", "http://"+address)
	d.Uncertainty = &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, AcceptDuplicates: true}
	n.Apply(d)
	var ids []string
	for tick := time.Tick(every); len(ids) < messages; <-tick {
		ids = append(ids, n.Send("out", ""))
	}
	if l := n.Lane("out"); l.GetUncertain() == 0 {
		t.Errorf("the outage left nothing uncertain: %v", l)
	}
	upstream.SetScript(nil)
	back := time.Now()
	testwait.Until(t, "delivery resumes", func() bool { return n.Lane("out").GetKept().GetDelivered() > 0 })
	resumed := time.Since(back)
	n.AwaitDelivered("out", messages)
	t.Logf("resumed after %s, all %d delivered after %s", resumed, messages, time.Since(back))
	for _, id := range ids {
		taken := func(q testreceiver.Request) bool { return q.Took() && q.Header.Get("Webhook-Id") == id }
		if len(upstream.Matching(taken)) == 0 {
			t.Errorf("%s never arrived", id)
		}
	}
}

// nginx answers 502 while its upstream is down. A default destination then risks no message, and resumes by itself,
// although the upstream refuses the OPTIONS request. At full scale the outage lasts ten minutes.
func TestTrialsBehindNginxRiskNoMessage(t *testing.T) {
	t.Parallel()
	const opensAt, messages = 5, 30
	var asked atomic.Int32
	upstream := testreceiver.Start(t, testreceiver.Always(testreceiver.Dropped))
	upstream.SetHarmless(func(testreceiver.Request) int {
		asked.Add(1)
		return testreceiver.Dropped
	})
	address := startNginx(t, "listen 127.0.0.1:{port}; location / { proxy_pass "+upstream.URL+"; }")
	n := open(t, t.TempDir())
	n.Apply(testapi.Webhook("out", "http://"+address))
	for i := range messages {
		n.Send("out", "")
		n.AwaitLane("out", "the message is uncertain, or waits", func(l *sealanev1.Lane) bool {
			return l.GetUncertain() >= min(uint64(i+1), opensAt)
		})
	}
	<-time.After(testscale.Pick(0, 10*time.Minute))
	testwait.Until(t, "three trials", func() bool { return asked.Load() >= 3 })
	if l := n.Lane("out"); l.GetUncertain() != opensAt || upstream.Count() != opensAt {
		t.Errorf("%d messages were sent during the outage: %v", upstream.Count(), l)
	}

	upstream.SetScript(nil)
	upstream.SetHarmless(testreceiver.Always(http.StatusMethodNotAllowed))
	<-time.After(testscale.Pick(0, 2*time.Minute)) // trials are a fifth of the outage apart
	n.AwaitDelivered("out", messages-opensAt)
	if upstream.Count() != messages {
		t.Errorf("%d requests for %d messages", upstream.Count(), messages)
	}
}

// distant returns an address that reaches another with a delay in each direction, for closes too.
func distant(t *testing.T, to string, delay time.Duration) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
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
		n.Apply(testapi.Webhook(name, "http://"+address))
		for k := range time.Duration(each) {
			n.Submit(&sealanev1.SubmitRequest{Destination: name, DeliverAt: timestamppb.New(time.Now().Add(k * interval))})
		}
	}
	var uncertain uint64
	for i := range lanes {
		l := n.AwaitLane(fmt.Sprint("d", i), "all were sent", func(l *sealanev1.Lane) bool {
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
	receiver := testreceiver.Start(t, nil)
	send := func(password string) *node {
		n := open(t, t.TempDir(), func(cfg *server.Config) { cfg.EgressProxy = "http://sealane:" + password + "@" + proxy })
		n.Apply(testapi.Webhook("out", receiver.URL))
		n.Send("out", "")
		return n
	}
	refused := send("mistyped")
	testwait.Until(t, "the lane names the proxy", func() bool { return strings.Contains(refused.Lane("out").String(), "PROXY") })
	if l := refused.Lane("out"); l.GetScheduled() != 1 || receiver.Count() != 0 || strings.Contains(l.String(), "mistyped") {
		t.Errorf("%d requests with a wrong password: %v", receiver.Count(), l)
	}
	n := send("hunter2")
	n.AwaitDelivered("out", 1)
	if got := receiver.Count(); got != 1 {
		t.Errorf("%d requests, want 1", got)
	}
	if receiver.Requests()[0].Header.Get("Proxy-Authorization") != "" {
		t.Error("the receiver got the proxy's credentials")
	}
}

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

var check = testcheck.NoError

const root = "../.."

var output = realnode.Run

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// site stands for a network of hosts that share /etc/sealane and each have their own /var/lib/sealane.
type site struct {
	t         *testing.T
	dir       string
	addresses map[string]string // host:port to a loopback address
	client    *http.Client
	nodes     []*realnode.Process
}

func emptySite(t *testing.T) *site {
	return &site{t: t, dir: t.TempDir(), addresses: map[string]string{}}
}

// newSite creates credentials with the given command, which the hosts share.
func newSite(t *testing.T, setup []string, hosts ...string) *site {
	s := emptySite(t)
	output(t, realnode.Command(t, s.localize("", setup)...))
	for _, host := range hosts {
		s.addHost(host, "etc")
	}
	return s
}

// addHost gives a host its ports, and checks that the certificate in a directory of the site is valid for it.
func (s *site) addHost(host, dir string) {
	node := must(tls.X509KeyPair([]byte(s.read(dir+"/node.pem")), []byte(s.read(dir+"/node.key"))))
	check(s.t, node.Leaf.VerifyHostname(host))
	for port := 7450; port <= 7453; port++ {
		s.addresses[fmt.Sprint(host, ":", port)] = realnode.FreeAddress(s.t)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(s.read(dir + "/ca.pem")))
	s.client = &http.Client{Timeout: testwait.Limit, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}
}

func (s *site) read(file string) string { return string(must(os.ReadFile(filepath.Join(s.dir, file)))) }

func (s *site) write(file, text string) { testfile.Write(s.t, filepath.Join(s.dir, file), text) }

var hostPort = regexp.MustCompile(`[a-z0-9.-]*:7[45]\d\d\b`)

func (s *site) localize(host string, texts []string) (out []string) {
	paths := strings.NewReplacer("/etc/sealane", s.dir+"/etc", "/var/lib/sealane", filepath.Join(s.dir, host))
	for _, text := range texts {
		out = append(out, paths.Replace(hostPort.ReplaceAllStringFunc(text, func(address string) string {
			if address[0] == ':' {
				address = host + address
			}
			if s.addresses[address] == "" {
				s.t.Fatalf("%q names %s, which nothing provides", text, address)
			}
			return s.addresses[address]
		})))
	}
	return out
}

func (s *site) start(host string, args, env []string) {
	cmd := realnode.Command(s.t, s.localize(host, args)...)
	cmd.Env = append(cmd.Env, s.localize(host, env)...)
	s.nodes = append(s.nodes, realnode.Background(s.t, cmd))
}

func (s *site) killAll() {
	for _, node := range s.nodes {
		check(s.t, node.Kill())
	}
}

// call returns status 0 if there is no response. Without a role it sends no key, like a health probe.
func (s *site) call(address, role, method, path, body string) (int, string) {
	r := must(http.NewRequest(method, "https://"+s.addresses[address]+path, strings.NewReader(body)))
	if role != "" {
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(s.read("etc/keys/"+role)))
	}
	response, err := s.client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

func (s *site) awaitOK(address, role, method, path, body string) {
	s.t.Helper()
	testwait.Until(s.t, address+path, func() bool {
		code, text := s.call(address, role, method, path, body)
		if code/100 == 4 && code != http.StatusNotFound { // a node that has just joined may be behind
			s.t.Fatalf("%s %s: %d %s", method, path, code, text)
		}
		return code == http.StatusOK
	})
}

// deliver defines a signed destination through one host and submits through another.
func (s *site) deliver(define, submit string) {
	receiver := testreceiver.Start(s.t, nil)
	s.awaitOK(define+":7451", "admin", "PUT", "/v1/destinations/d", `{"http":{"url":"`+receiver.URL+
		`","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`)
	testwait.Until(s.t, "a signed request", func() bool { // submit repeatedly, since an election can leave one message held
		s.awaitOK(submit+":7451", "submitter", "POST", "/v1/destinations/d/messages", "hello")
		return receiver.Count() > 0 && receiver.Last().Header.Get("Webhook-Signature") != ""
	})
}

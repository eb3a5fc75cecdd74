package integration

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/testwait"
	"github.com/sealane/sealane/test/internal/programs"
)

// firstEvidence sends a test event to a new webhook, and returns the evidence of its first attempt.
func (n *node) firstEvidence(t *testing.T, name, url, fields string) (evidence *sealanev1.Evidence) {
	t.Helper()
	if _, err := n.applyHTTP(t, name, url, fields); err != nil {
		t.Fatal(err)
	}
	submitted, err := n.delivery.Submit(t.Context(), &sealanev1.SubmitRequest{
		Destination: name, Payload: []byte(`{"note": "größe"}`), Attributes: map[string]string{"test-event": "true"},
	})
	if err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the first attempt has ended", func() bool {
		found, err := n.query.GetMessage(t.Context(), &sealanev1.GetMessageRequest{Id: submitted.GetMessageId()})
		if err != nil {
			t.Fatal(err)
		}
		if attempts := found.GetMessage().GetGenerations()[0].GetAttempts(); len(attempts) > 0 {
			evidence = attempts[0].GetOutcome().GetEvidence()
		}
		return evidence != nil
	})
	return evidence
}

func TestPHPFindsHeadersByTheirExactNames(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/receiver.php")
	if err != nil {
		t.Fatal(err)
	}
	url := "http://" + startProgram(t, "php", string(script), "-q", "-S", "127.0.0.1:{port}")
	n := openWithKey(t)
	const key = "the key of the PHP receiver"
	for name, c := range map[string]struct{ key, setting, want string }{
		"default":   {key, "", "verified 7"},
		"forged":    {key + "?", "", "wrong signature"},
		"canonical": {key, `, "header_case": "canonical"`, "no header webhook-id"},
	} {
		fields := fmt.Sprintf(`"headers": {"X-Tenant-ID": "7"}, "secret_headers": {"apikey": {"value": "open sesame"}},
			"signing": {"standard_webhooks": {"secret": {"value": "whsec_%s"}, "header_prefix": "svix"}}%s`,
			base64.StdEncoding.EncodeToString([]byte(c.key)), c.setting)
		if got := n.firstEvidence(t, name, url, fields).GetResponseBody(); got != c.want {
			t.Errorf("%s: PHP answers %q, want %q", name, got, c.want)
		}
	}
}

// startRenegotiator starts a TLS server that asks for a second handshake when a request arrives. Go's cannot do that.
func startRenegotiator(t *testing.T, cert, key string) (address string) {
	cmd := exec.CommandContext(t.Context(), programs.Find(t, "openssl"),
		"s_server", "-tls1_2", "-accept", "127.0.0.1:0", "-cert", cert, "-key", key)
	commands, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed when the test's context ends
	lines := bufio.NewScanner(output)
	lineAfter := func(prefix string) string {
		for lines.Scan() {
			if rest, found := strings.CutPrefix(lines.Text(), prefix); found {
				return rest
			}
		}
		return ""
	}
	address = lineAfter("ACCEPT ")
	go func() {
		lineAfter("Sealane-Attempt")
		_, _ = io.WriteString(commands, "r\n") // after a failure, the attempt times out
	}()
	return address
}

func TestRenegotiationIsNamed(t *testing.T) {
	t.Parallel()
	cert, key := loopbackIdentity(t)
	url := "https://" + startRenegotiator(t, cert, key)
	evidence := openWithKey(t).firstEvidence(t, "old", url, fmt.Sprintf(`"tls": {"ca": {"file": %q}}`, cert))
	if evidence.GetErrorClass() != "TLS_RENEGOTIATION" {
		t.Errorf("the evidence is %v", evidence)
	}
}

package integration

import (
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testwait"
)

// firstEvidence sends a test event to a new webhook, and returns the evidence of its first attempt.
func (n *node) firstEvidence(t *testing.T, name, url, fields string) (evidence *sealanev1.Evidence) {
	t.Helper()
	n.Apply(withFields(name, url, fields))
	id := n.Submit(&sealanev1.SubmitRequest{
		Destination: name, Payload: []byte(`{"note": "größe"}`), Attributes: map[string]string{"test-event": "true"},
	}).GetMessageId()
	testwait.Until(t, "the first attempt has ended", func() bool {
		if attempts := n.Message(id).GetGenerations()[0].GetAttempts(); len(attempts) > 0 {
			evidence = attempts[0].GetOutcome().GetEvidence()
		}
		return evidence != nil
	})
	return evidence
}

func TestPHPFindsHeadersByTheirExactNames(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/receiver.php")
	must(t, err)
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
	address = realnode.FreeAddress(t)
	cmd := exec.Command(programs.Find(t, "openssl"), "s_server", "-tls1_2", "-accept", address, "-cert", cert, "-key", key)
	commands, err := cmd.StdinPipe()
	must(t, err)
	server := realnode.Background(t, cmd)
	server.Await(t, "ACCEPT")
	go func() {
		if server.AwaitOutput(t.Context(), "Sealane-Attempt") == nil {
			_, _ = io.WriteString(commands, "r\n") // after a failure, the attempt times out
		}
	}()
	return address
}

func TestRenegotiationIsNamed(t *testing.T) {
	t.Parallel()
	cert, key := testcert.SelfSigned("peer", testcert.Authority).Files(t)
	url := "https://" + startRenegotiator(t, cert, key)
	evidence := openWithKey(t).firstEvidence(t, "old", url, fmt.Sprintf(`"tls": {"ca": {"file": %q}}`, cert))
	if evidence.GetErrorClass() != "TLS_RENEGOTIATION" {
		t.Errorf("the evidence is %v", evidence)
	}
}

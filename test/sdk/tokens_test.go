package sdk

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testissuer"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// tokens runs each client with a file whose token keeps changing. Each token has another subject, so a program can see
// its renewal.
func (c *cluster) tokens(t *testing.T) {
	t.Parallel()
	sockets, issuer := testnode.OnSockets(t), testissuer.New("https://id.example.com")
	files := sockets.NewCredentials(testnode.Admin)
	files.Write("keys.json", issuer.KeySet())
	files.AddPrincipals("issuers: [{name: a, issuer: %q, audience: sealane, jwks_file: keys.json, "+
		"rules: [{match: {groups: app}, roles: [admin, submitter]}]}]", issuer.URL)
	node := sockets.StartNode(files.Configure)
	renew := func() string {
		claims := testissuer.Claims{"groups": "app", "sub": fmt.Sprint(time.Now().UnixNano())}
		return files.Write("token", []byte(issuer.Token(8*time.Second, claims)+"\r\n"))
	}
	file, ca := renew(), files.Path(trust.TrustedFile)
	var renewing sync.WaitGroup
	t.Cleanup(renewing.Wait)
	renewing.Go(func() {
		for tick := time.Tick(300 * time.Millisecond); t.Context().Err() == nil; <-tick {
			renew()
		}
	})
	realnode.Run(t, realnode.Command(t, "stream", "apply", "orders", "--addr", node.GRPCAddr(), "--tls-ca", ca, "--id-token", file))

	inGo := sockets.Client(node.GRPCAddr(), client.Options{TLS: files.TLS(), TokenFile: file})
	name := func() string { return must(inGo.Query().GetCaller(t.Context(), &sealanev1.GetCallerRequest{})).Name }
	first := name()
	testwait.Until(t, "the Go client reads the file again", func() bool { return name() != first })
	for _, program := range []string{"drivers/tokens.py", "drivers/tokens.mjs"} {
		out := realnode.Run(t, c.site.Command(t, c.site.Add(t, program), "https://"+node.HTTPAddr(), ca, file))
		if !strings.Contains(out, "there is no token: the text is not a JSON Web Token") {
			t.Errorf("%s: %s", program, out)
		}
	}
}

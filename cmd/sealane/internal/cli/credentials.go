package cli

import (
	"cmp"
	"crypto/tls"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server/access"
)

// credentials holds the flags that identify the caller. Their environment variables differ from the node's own, because
// one shell may set both.
type credentials struct{ ca, cert, key, apiKey string }

const (
	envCA         = "SEALANE_CLIENT_TLS_CA"
	envCert       = "SEALANE_CLIENT_TLS_CERT"
	envKey        = "SEALANE_CLIENT_TLS_KEY"
	EnvAPIKey     = "SEALANE_API_KEY"
	EnvAPIKeyFile = "SEALANE_API_KEY_FILE"
)

func (c *credentials) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.ca, "tls-ca", "", "PEM file of the CA that signed the nodes' certificates; turns TLS on ("+envCA+")")
	f.StringVar(&c.cert, "tls-cert", "", "PEM file of the client certificate ("+envCert+")")
	f.StringVar(&c.key, "tls-key", "", "PEM file of the private key of --tls-cert ("+envKey+")")
	f.StringVar(&c.apiKey, "api-key", "", "file that contains the API key ("+EnvAPIKeyFile+", or "+EnvAPIKey+" for the key itself)")
}

// credentials reads the client's TLS settings and API key from flags and variables. A key is never accepted on the
// command line, where other users of the machine can see it.
func (a *App) credentials() (config *tls.Config, apiKey string, err error) {
	c := a.caller
	variable := func(name string) string {
		v, _ := a.LookupEnv(name)
		return v
	}
	if access.IsKey(c.apiKey) {
		return nil, "", Usagef("api-key names a file, and here stands a key: others can see it, so take it as lost. Put the next one into a file or into %s", EnvAPIKey)
	}
	path := c.apiKey
	if apiKey = variable(EnvAPIKey); path == "" && apiKey == "" {
		path = variable(EnvAPIKeyFile)
	}
	if path != "" {
		b, err := os.ReadFile(path)
		if err != nil {
			return nil, "", Usagef("api-key: %s: %w", path, Cause(err))
		}
		apiKey = string(b)
	}
	apiKey = strings.TrimSpace(apiKey)
	if apiKey != "" && !access.IsKey(apiKey) {
		return nil, "", Usagef("api-key: %s holds no API key: slk_, 10 digits, _ and 64 digits", cmp.Or(path, EnvAPIKey))
	}
	ca, cert, key := cmp.Or(c.ca, variable(envCA)), cmp.Or(c.cert, variable(envCert)), cmp.Or(c.key, variable(envKey))
	if ca == "" && cert == "" && key == "" && apiKey == "" {
		return nil, "", nil
	}
	config, err = client.LoadTLS(ca, cert, key)
	if err != nil {
		return nil, "", Usagef("tls-ca, tls-cert, tls-key: %w", err)
	}
	return config, apiKey, nil
}

package cli

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/input"
)

// credentials holds the flags that identify the caller. Their environment variables differ from the node's own, because
// one shell may set both.
type credentials struct {
	ca, cert, key, apiKey, idToken string
	plaintext                      bool
}

const (
	envCA         = "SEALANE_CLIENT_TLS_CA"
	envCert       = "SEALANE_CLIENT_TLS_CERT"
	envKey        = "SEALANE_CLIENT_TLS_KEY"
	envPlaintext  = "SEALANE_CLIENT_PLAINTEXT"
	EnvAPIKey     = "SEALANE_API_KEY"
	EnvAPIKeyFile = "SEALANE_API_KEY_FILE"
	envToken      = "SEALANE_CLIENT_ID_TOKEN"
	envTokenFile  = "SEALANE_CLIENT_ID_TOKEN_FILE"
)

// transportFlags adds the flags that secure the connection, without those that identify the caller.
func (c *credentials) transportFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.ca, "tls-ca", "", "PEM file of the CA that signed the nodes' certificates; turns TLS on ("+envCA+")")
	f.BoolVar(&c.plaintext, "plaintext", false,
		"send the API key without TLS, to a node with --api-plaintext ("+envPlaintext+"=true)")
}

func (c *credentials) flags(cmd *cobra.Command) {
	c.transportFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&c.cert, "tls-cert", "", "PEM file of the client certificate ("+envCert+")")
	f.StringVar(&c.key, "tls-key", "", "PEM file of the private key of --tls-cert ("+envKey+")")
	f.StringVar(&c.apiKey, "api-key", "",
		"file that contains the API key ("+EnvAPIKeyFile+", or "+EnvAPIKey+" for the key itself)")
	f.StringVar(&c.idToken, "id-token", "",
		"file that contains a token of an issuer ("+envTokenFile+", or "+envToken+" for the token itself)")
}

// withOverrides returns the saved Context c with its fields overridden by the flags and environment variables that are
// set.
func (a *App) withOverrides(c Context, addr string) (Context, error) {
	apiKey, err := a.givenKey()
	if err != nil {
		return c, err
	}
	cert := cmp.Or(a.caller.cert, a.Getenv(envCert))
	if cert != "" {
		c.APIKey = "" // the saved API key would take precedence over the certificate
	}
	token, tokenFile, err := a.givenToken(apiKey != "")
	if err != nil {
		return c, err
	}
	if cert+apiKey+token+tokenFile != "" {
		c.Login = nil
		c.TokenFile = tokenFile
		c.token = token
	}
	c.Addr = cmp.Or(addr, c.Addr)
	c.CA = cmp.Or(a.caller.ca, a.Getenv(envCA), c.CA)
	c.Cert = cmp.Or(cert, c.Cert)
	c.Key = cmp.Or(a.caller.key, a.Getenv(envKey), c.Key)
	c.APIKey = cmp.Or(apiKey, c.APIKey)
	plaintext, err := input.Bool(cmp.Or(a.Getenv(envPlaintext), "false"))
	if err != nil {
		return c, Usagef("%s: %w", envPlaintext, err)
	}
	c.Plaintext = c.Plaintext || a.caller.plaintext || plaintext
	return c, nil
}

// givenKey reads the API key from the file of --api-key, or from the environment. A key itself is never accepted on the
// command line, where other users of the machine can see it.
func (a *App) givenKey() (string, error) {
	path := a.caller.apiKey
	if access.IsKey(path) {
		return "", Usagef("api-key names a file, and here stands a key: others can see it, so take it as lost. "+
			"Put the next one into a file or into %s", EnvAPIKey)
	}
	apiKey := a.Getenv(EnvAPIKey)
	if path == "" && apiKey == "" {
		path = a.Getenv(EnvAPIKeyFile)
	}
	if path != "" {
		b, err := os.ReadFile(path)
		if err != nil {
			return "", Usagef("api-key: %s: %w", path, Cause(err))
		}
		apiKey = string(input.Decode(b))
	}
	// The file may also have caught the notes that are printed with a new key.
	keys := slices.DeleteFunc(strings.Fields(apiKey), func(s string) bool { return !access.IsKey(s) })
	if len(keys) == 1 {
		return keys[0], nil
	}
	apiKey = strings.TrimSpace(apiKey)
	// With an empty file, the call would use a certificate or another credential that may have more rights.
	if (apiKey != "" || path != "") && !access.IsKey(apiKey) {
		return "", Usagef("api-key: %s holds no API key: slk_, 10 digits, _ and 64 digits", cmp.Or(path, EnvAPIKey))
	}
	return apiKey, nil
}

// givenToken returns the token or the token file that the flag or the environment gives. The flag takes precedence over
// the variables, which are also ignored if the user has given an API key (hasKey).
func (a *App) givenToken(hasKey bool) (token, file string, err error) {
	switch file = a.caller.idToken; {
	case looksLikeToken(file):
		return "", "", Usagef("id-token names a file, and here stands a token, which others can see. "+
			"Put it into a file or into %s", envToken)
	case file != "" && a.caller.apiKey != "":
		return "", "", Usagef("id-token must not be set together with api-key")
	case file != "" || hasKey:
		return "", file, nil
	}
	if token = a.Getenv(envToken); token != "" {
		return token, "", nil
	}
	return "", a.Getenv(envTokenFile), nil
}

// checkTokenFile returns an error if a token file is missing, empty or too large. Without this check, the client would
// keep retrying as if the node were down. path may be empty.
func checkTokenFile(path string) error {
	if path == "" {
		return nil
	}
	const maxBytes = 16 << 10
	info, err := os.Stat(path)
	if err != nil {
		return Usagef("id-token: %v", err)
	}
	if size := info.Size(); info.Mode().IsRegular() && (size == 0 || size > maxBytes) {
		return Usagef("id-token: %s has %d bytes, want one token of at most %d", path, size, maxBytes)
	}
	return nil
}

func looksLikeToken(text string) bool {
	return strings.HasPrefix(text, "eyJ") && strings.Count(text, ".") == 2
}

func (c Context) hasToken() bool { return c.Login != nil || c.TokenFile != "" || c.token != "" }

// tls returns the TLS settings, or nil for plaintext. An API key or a token turns TLS on, with the system's
// authorities.
func (c Context) tls() (*tls.Config, error) {
	hasFiles := c.CA != "" || c.Cert != "" || c.Key != ""
	if hasFiles && c.Plaintext {
		return nil, Usagef("plaintext must not be set together with tls-ca, tls-cert or tls-key, also of a context")
	}
	if !hasFiles && (c.APIKey == "" && !c.hasToken() || c.Plaintext) {
		return nil, nil
	}
	config, err := client.LoadTLS(c.CA, c.Cert, c.Key)
	if err != nil {
		return nil, &UsageError{fmt.Errorf("tls-ca, tls-cert, tls-key: %w", err),
			"if the path is from a context, `sealane context add NAME` with one of these flags changes it"}
	}
	return config, nil
}

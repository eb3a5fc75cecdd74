package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/input"
)

const (
	envContext = "SEALANE_CLIENT_CONTEXT"
	// NoContext is the reserved context name that means "use no context".
	NoContext = "none"
)

var errNoHome = errors.New("contexts need the variable HOME or XDG_CONFIG_HOME")

// Context is a saved set of addresses and credentials for one cluster. The TLS fields are absolute paths rather than
// contents, so that renewed files are picked up.
type Context struct {
	Addr      string `json:"addr"`
	CA        string `json:"tls_ca,omitempty"`
	Cert      string `json:"tls_cert,omitempty"`
	Key       string `json:"tls_key,omitempty"`
	APIKey    string `json:"api_key,omitempty"`
	Plaintext bool   `json:"plaintext,omitempty"`
	TokenFile string `json:"id_token_file,omitempty"`
	// Login takes precedence over the other credentials, which stay saved and apply again after `sealane logout`.
	Login *Login `json:"login,omitempty"`

	name  string // the name under which the context is saved; empty if it is not saved
	token string // from the environment; never saved
}

// Contexts is the content of a user's contexts.json.
type Contexts struct {
	Current string             `json:"current,omitempty"`
	All     map[string]Context `json:"contexts"`
}

// ConfigDir returns the user's directory for Sealane's settings, or "" if the environment names no home.
func (a *App) ConfigDir() string {
	if dir := a.Getenv("XDG_CONFIG_HOME"); dir != "" {
		return filepath.Join(dir, "sealane")
	}
	if home := a.Getenv("HOME"); home != "" {
		return filepath.Join(home, ".config", "sealane")
	}
	return ""
}

func (a *App) contextsFile() string { return filepath.Join(a.ConfigDir(), "contexts.json") }

// Contexts reads the user's contexts.
func (a *App) Contexts() (Contexts, error) {
	var c Contexts
	if a.ConfigDir() != "" {
		b, err := files.Read(a.contextsFile())
		if err == nil {
			err = json.Unmarshal(input.Decode(b), &c)
		}
		// Ignore a file that may not be read: after su or setpriv, HOME may still be that of another user.
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return c, Usagef("contexts: %s: %w", a.contextsFile(), Cause(err))
		}
	}
	if c.All == nil {
		c.All = map[string]Context{}
	}
	return c, nil
}

// SaveContexts writes the user's contexts to a file that nobody else can read.
func (a *App) SaveContexts(c Contexts) error {
	if a.ConfigDir() == "" {
		return errNoHome
	}
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.MakeDir(a.ConfigDir(), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(a.contextsFile(), append(b, '\n'), 0o600)
}

// Forget removes a context. If it was the current context, none is current afterwards.
func (c *Contexts) Forget(name string) {
	delete(c.All, name)
	if c.Current == name {
		c.Current = ""
	}
}

// find returns a context by its name.
func (c Contexts) find(name string) (Context, error) {
	found, ok := c.All[name]
	if ok {
		found.name = name
	}
	if !ok && name != NoContext {
		names := cmp.Or(strings.Join(slices.Sorted(maps.Keys(c.All)), ", "), "none")
		return found, &UsageError{
			fmt.Errorf("context is %.64q, and the saved ones are: %s", name, names), "`sealane context add` saves one",
		}
	}
	return found, nil
}

// chooseContext returns the saved Context for a call, or the zero value. addr is the address that the user gave, if
// any.
//
// If the user gives another address without naming a context, the current context could send its API key to the wrong
// server. It is therefore used only if it has its own certificate authority, which authenticates the server. It is
// never used for another loopback address, which is probably that of `sealane dev`.
func (a *App) chooseContext(addr string) (Context, error) {
	named := cmp.Or(a.context, a.Getenv(envContext))
	if named == NoContext {
		return Context{}, nil
	}
	all, err := a.Contexts()
	if err != nil {
		return Context{}, err
	}
	c, err := all.find(cmp.Or(named, all.Current, NoContext))
	if err != nil || named != "" || addr == "" || addr == c.Addr {
		return c, err
	}
	if c.CA == "" || slices.ContainsFunc(strings.Split(addr, ","), IsLoopback) {
		return Context{}, nil
	}
	return c, nil
}

// IsLoopback reports whether a host:port is on this machine, judging by its text.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(strings.TrimSpace(address))
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

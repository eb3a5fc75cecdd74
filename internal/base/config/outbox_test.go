package config

import (
	"os"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/trust"
)

func TestCopiedOutboxNamespace(t *testing.T) {
	t.Setenv("PGDATABASE", "")
	const shop, blog = "postgres://relay:secret@127.0.0.1/shop", "postgres://relay:secret@127.0.0.1/blog"
	of := func(namespace, database string) trust.Outbox {
		return trust.Outbox{Namespace: namespace, Database: database}
	}
	all := of("*", "shop")
	for name, c := range map[string]struct {
		copied              trust.Outbox
		database, namespace string
		relayed, offered    trust.Outbox
	}{
		"no copy":                {database: shop, relayed: of("default", "shop")},
		"its database":           {all, shop, "", all, all},
		"by another route":       {all, "host=127.0.0.1 port=6432 dbname=shop", "", all, all},
		"named by its user":      {all, "postgres://shop@127.0.0.1", "", all, all},
		"another database":       {all, blog, "", of("default", "blog"), all},
		"no database":            {all, "", "", of("default", ""), all},
		"the operator's":         {all, blog, "acme", of("acme", "blog"), of("acme", "blog")},
		"the operator's default": {all, shop, "default", of("default", "shop"), of("default", "shop")},
		"before a database":      {namespace: "*", relayed: of("*", ""), offered: of("*", "")},
		"copied before one":      {of("*", ""), shop, "", of("default", "shop"), of("*", "")},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := &Config{CredentialsDir: t.TempDir(), OutboxDatabase: c.database, OutboxNamespace: c.namespace}
			for _, o := range []trust.Outbox{of("earlier", "shop"), c.copied} {
				if err := trust.Dir(cfg.CredentialsDir).SetOutbox(o); err != nil {
					t.Fatal(err)
				}
			}
			if got := RelayedOutbox(cfg); got != c.relayed {
				t.Errorf("it relays %+v, want %+v", got, c.relayed)
			}
			if got, err := OfferedOutbox(cfg); got != c.offered || err != nil {
				t.Errorf("it offers %+v, error %v, want %+v", got, err, c.offered)
			}
		})
	}
}

// Without its namespace, the node would relay the default one.
func TestDamagedOutboxCopyIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"namespace":`: trust.OutboxFile,
		`{"namespace": "a/b", "database": "shop"}`: "outbox-namespace must be",
	} {
		cfg := DefaultConfig()
		cfg.DataDir = t.TempDir()
		cfg.CredentialsDir = t.TempDir()
		cfg.OutboxDatabase = "postgres://relay@127.0.0.1/shop"
		if err := os.WriteFile(trust.Dir(cfg.CredentialsDir).Path(trust.OutboxFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
		cfg.OutboxNamespace = "*"
		if err := cfg.Validate(); err != nil {
			t.Errorf("%s, with a namespace of its own: %v", text, err)
		}
	}
}

package nodes

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testfile"
)

func testFlags(cfg *server.Config) *pflag.FlagSet {
	f := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.String("config", "", "")
	f.StringVar(&cfg.DataDir, "data-dir", "", "")
	f.BoolVar(&cfg.AllowPrivateDestinations, "allow-private-destinations", false, "")
	nodeFlags(f, cfg)
	(&cli.App{}).WrapFlags(f)
	return f
}

func TestEgressRulesFromEverySource(t *testing.T) {
	for name, c := range map[string]struct{ flags, variable, file string }{
		"flags":    {flags: "--allow-destinations a=::1 --allow-destinations b=::2", file: "allow-destinations: c=::3"},
		"variable": {variable: "SEALANE_ALLOW_DESTINATIONS=a=::1,b=::2", file: "allow-destinations: c=::3"},
		"list":     {file: "allow-destinations:\n- a=::1\n- b=::2"},
		"lines":    {file: "allow-destinations: |\n  a=::1\n  b=::2"},
	} {
		path := filepath.Join(t.TempDir(), settingsFile)
		testfile.Write(t, path, c.file)
		var cfg server.Config
		flags := testFlags(&cfg)
		if err := flags.Parse(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		if err := fillFlags(flags, path, []string{c.variable}); err != nil {
			t.Fatal(err)
		}
		items := strings.ReplaceAll(strings.Join(cfg.AllowDestinations, " "), ",", " ")
		if got := strings.Fields(items); !slices.Equal(got, []string{"a=::1", "b=::2"}) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestEverySettingWithSeveralValuesTakesAList(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	serveFlags(flags, new(server.DefaultConfig()))
	flags.VisitAll(func(f *pflag.Flag) {
		several := strings.Contains(f.Usage, "comma-separated") || strings.Contains(f.Usage, "may be repeated")
		if several != cli.IsList(f) {
			t.Errorf("%s has several values: %t, and takes a list: %t", f.Name, several, cli.IsList(f))
		}
	})

	path := filepath.Join(t.TempDir(), settingsFile)
	testfile.Write(t, path, "portal-frame-ancestors:\n- self\n- https://a.example\ncertificate-names: [a.example, 192.0.2.9]")
	cfg, err := ReadSettings(path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if cfg.PortalFrameAncestors != "self,https://a.example" {
		t.Errorf("the origins are %q", cfg.PortalFrameAncestors)
	}
	if cfg.CertificateNames != "a.example,192.0.2.9" {
		t.Errorf("the names are %q", cfg.CertificateNames)
	}
}

// Flags come before the environment, the environment before the file, the file before the defaults.
func TestSettingsPrecedence(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.yaml")
	text := "data-dir: from-file\ngrpc-addr: 127.0.0.1:1\nhttp-addr: 127.0.0.1:2\ndrain-timeout: 3s\nshards: 8\ntrace-ratio: 0.01\nallow-private-destinations: true\n"
	testfile.Write(t, path, text)
	cfg := server.DefaultConfig()
	f := testFlags(&cfg)
	if err := f.Parse([]string{"--grpc-addr=127.0.0.1:7"}); err != nil {
		t.Fatal(err)
	}
	env := []string{"SEALANE_GRPC_ADDR=127.0.0.1:5", "SEALANE_HTTP_ADDR=127.0.0.1:6", "SEALANE_ADDR=elsewhere:1",
		"SEALANE_SERVICE_HOST=10.0.0.1", "SEALANE_PORT_7450_TCP=x", "HOME=/"}
	if err := fillFlags(f, path, env); err != nil {
		t.Fatal(err)
	}
	if cfg.GRPCAddr != "127.0.0.1:7" || cfg.HTTPAddr != "127.0.0.1:6" || cfg.DataDir != "from-file" || cfg.Shards != 8 || cfg.TraceRatio != 0.01 ||
		cfg.DrainTimeout != 3*time.Second || !cfg.AllowPrivateDestinations || cfg.LogLevel != "info" {
		t.Errorf("%+v", cfg)
	}
}

func TestSettingsRefuse(t *testing.T) {
	for _, c := range []struct {
		name, file string
		env        []string
		want       []string
	}{
		{"unknown keys", "data.dir: x\nshard: 1\n", nil,
			[]string{`unknown key "data.dir", did you mean data-dir?`, `unknown key "shard"`}},
		{"unknown variable", "", []string{"SEALANE_DATADIR=x"},
			[]string{"unknown variable SEALANE_DATADIR, did you mean data-dir?"}},
		{"config inside config", "config: x\n", nil, []string{`unknown key "config"`}},
		{"a tag", "shards: 1\ndata-dir: !env DATA\n", nil, []string{"line 2: a value that begins with ! has a YAML tag"}},
		{"a value in a key", "{outbox-database:postgres://u:p@h: a}", nil, []string{`line 1: unknown key "outbox-database…"`}},
		{"a comma in a value", "{egress-proxy: 'http://u:a',b@h}", nil, []string{"line 1: the document has a name without"}},
		{"nested", "grpc-addr: {host: x}\n", nil, []string{"grpc-addr"}},
		{"a list", "log-level: [a]\n", nil, []string{"log-level wants one value"}},
		{"several bad values", "shards: x\ndrain-timeout: 5\n", []string{"SEALANE_MAX_PAYLOAD_BYTES=1M"}, []string{
			`shards is "x", want a whole number`, `drain-timeout is "5", want a duration`,
			`SEALANE_MAX_PAYLOAD_BYTES: max-payload-bytes is "1M", want 1MiB`,
		}},
		{"a bad number", "trace-ratio: half\n", nil, []string{`trace-ratio is "half", want a number`}},
		{"a bad truth", "allow-private-destinations: maybe\n", nil, []string{`is "maybe", want true or false`}},
		{"an empty guard", "egress-proxy: ''\n", nil, []string{"line 1: egress-proxy is empty"}},
		{"two documents", "shards: 1\n---\nauth-config: a\n", nil, []string{"line 3: a second document"}},
		{"no YAML", "{", nil, []string{"config: "}},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "node.yaml")
			testfile.Write(t, path, c.file)
			cfg := server.DefaultConfig()
			err := fillFlags(testFlags(&cfg), path, c.env)
			for _, want := range c.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q", err, want)
				}
			}
		})
	}
	cfg := server.DefaultConfig()
	if err := fillFlags(testFlags(&cfg), "/nowhere/node.yaml", nil); err == nil || !strings.Contains(err.Error(),
		"/nowhere/node.yaml: no such file") {
		t.Errorf("got %v", err)
	}
}

func TestSettingsSubscriptionDefaults(t *testing.T) {
	for file, want := range map[string]string{
		"default_subscription_type: stream\ndefault-subscription-profile: fast":            "stream fast <nil>",
		"default-subscription-type: event_store\ndefault_subscription_profile: projection": "event_store projection <nil>",
		"default_subscription_type: stream\ndefault_subscription_profile: projection":      "is for type event_store",
		"default_subscription_type: stream\ndefault-subscription-type: stream":             "are the same setting",
		"default_subscription_type: push":                                                  `is "push", want stream or event_store`,
		"default_subscription_profile: slow":                                               `is "slow", want production,`,
	} {
		path := filepath.Join(t.TempDir(), "node.yaml")
		testfile.Write(t, path, file)
		cfg := server.DefaultConfig()
		err := fillFlags(testFlags(&cfg), path, []string{"SEALANE_ENV=production", "SEALANE_DATA_DIR=data"})
		if err == nil {
			err = cfg.Validate()
		}
		got := fmt.Sprintln(cfg.DefaultSubscriptionType, cfg.DefaultSubscriptionProfile, err)
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}

func FuzzSettings(f *testing.F) {
	f.Add("shards: 3\ngrpc-addr: 127.0.0.1:1\n", "SEALANE_SHARDS=4")
	f.Add("a: [1, {b: c}]\n1: 2\n", "SEALANE_=")
	f.Add("? {a: b}\n: c\n", "SEALANE__._=x")
	f.Fuzz(func(t *testing.T, file, variable string) {
		path := filepath.Join(t.TempDir(), "node.yaml")
		testfile.Write(t, path, file)
		cfg := server.DefaultConfig()
		_ = fillFlags(testFlags(&cfg), path, []string{variable}) // refused or not, it must not fail otherwise
	})
}

func TestSpellingsOfSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.yaml")
	const text = "\ufeffLOG_LEVEL: Warning\r\ncacheBytes: 2 MiB\r\nhold upgrade: yes\r\ninitial_cluster: [a=h:1, b=h:2]\r\n" +
		"node-id: 01\r\nshards: 010\r\nmin-free-bytes: 1e9\r\n"
	testfile.Write(t, path, text)
	a := &cli.App{}
	c := serveCommand(a)
	a.AcceptSpellings(c)
	if err := c.ParseFlags([]string{"--max-payload-bytes=1KiB", "--log-format=JSON", "--memory-limit=512MiB"}); err != nil {
		t.Fatal(err)
	}
	if err := fillFlags(c.Flags(), path, []string{"SEALANE_VERIFY_INTERVAL=2 days"}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"log-level": "warn", "cache-bytes": "2097152", "hold-upgrade": "true", "initial-cluster": "[a=h:1,b=h:2]",
		"node-id": "1",
		"shards":  "10", "min-free-bytes": "1000000000", "max-payload-bytes": "1024", "log-format": "json",
		"verify-interval": "48h0m0s",
		"memory-limit":    "536870912",
	} {
		if got := c.Flag(name).Value.String(); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestSettingsWithALeadingZeroAreDecimal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.yaml")
	testfile.Write(t, path, "min-free-bytes: 0100\nbackup-keep: 010\nreplicas: 0x5\nnode-id: 010\n")
	cfg, err := ReadSettings(path, []string{"SEALANE_MAX_PAYLOAD_BYTES=0200", "SEALANE_SHARDS=020"})
	if err != nil {
		t.Fatal(err)
	}
	got := []int{int(cfg.MinFreeBytes), cfg.BackupKeep, int(cfg.Replicas), cfg.MaxPayloadBytes, int(cfg.Shards)}
	if want := []int{100, 10, 5, 200, 20}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if cfg.NodeID != "8" {
		t.Errorf("the node's ID has changed from 8 to %s", cfg.NodeID)
	}
}

func TestServiceLinksAreNotSettings(t *testing.T) {
	for variable, ignored := range map[string]bool{
		"METRICS_PORT=tcp://10.0.0.1:80": true, "HTTP_SERVICE_HOST=10.0.0.1": true, "A_B_SERVICE_PORT=80": true,
		"0_SERVICE_PORT_GRPC_WEB=80": true, "GRPC_PORT_80_TCP_ADDR=10.0.0.1": true,
		"DNS_PORT_53_UDP=udp://10.0.0.1:53": true,
		"X_PORT_9_SCTP_PROTO=sctp":          true, "X_PORT_80_TCP_PORT=80": true,
		"HTTP_PORT=8080": false, "GRCP_ADDR=tcp://10.0.0.1:80": false, "SHARD=4": false,
	} {
		if err := fillFlags(serveCommand(&cli.App{}).Flags(), "", []string{envPrefix + variable}); (err == nil) != ignored {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

// `cluster recover` reads a node's file, and must accept whatever `serve` does.
func TestReadSettingsAcceptsEverySpelling(t *testing.T) {
	path := filepath.Join(t.TempDir(), settingsFile)
	testfile.Write(t, path, "log-level: INFO\nmax-payload-bytes: 2MiB\nbackup-every: 1d\n")
	cfg, err := ReadSettings(path, nil)
	if err != nil || cfg.LogLevel != "info" || cfg.MaxPayloadBytes != 2<<20 {
		t.Errorf("got the level %q and %d bytes, %v", cfg.LogLevel, cfg.MaxPayloadBytes, err)
	}
}

package nodes

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
)

// Where the Debian package and its unit expect a node's files.
const (
	systemConfigDir = "/etc/sealane"
	systemStateDir  = "/var/lib/sealane"
	systemUser      = "sealane"
	settingsFile    = "sealane.yaml"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,252}$`)

// nodePaths are the directories in which init sets up a node. The node only reads config, and owns state.
type nodePaths struct {
	config, state string
	owner         *user.User // the user who runs the node, if that is not the caller
	start         string     // the command that starts the node
}

func pathsFor(a *cli.App, dir string) (nodePaths, error) {
	home := a.Getenv("HOME")
	switch {
	case dir != "":
		abs, err := filepath.Abs(dir)
		return nodePaths{
			config: abs,
			state:  abs,
			start:  "sealane serve --config " + cli.ShellWord(filepath.Join(dir, settingsFile)),
		}, err
	case os.Geteuid() == 0:
		p := nodePaths{config: systemConfigDir, state: systemStateDir, start: "sealane serve"}
		if owner, err := user.Lookup(systemUser); err == nil {
			p.owner = owner
			p.start = "systemctl enable --now sealane"
		}
		return p, nil
	case home == "":
		return nodePaths{}, cli.Usagef("dir is required, since the variable HOME is not set")
	}
	if _, err := os.Stat(filepath.Join(systemConfigDir, settingsFile)); !errors.Is(err, fs.ErrNotExist) {
		return nodePaths{}, &cli.UsageError{Err: errors.New("only root can set up the node of the installed package"),
			Try: "run this with sudo, or name a directory of your own with --dir"}
	}
	return nodePaths{
		config: a.ConfigDir(),
		state:  filepath.Join(home, ".local", "state", "sealane"),
		start:  "sealane serve",
	}, nil
}

// defaultSettings returns the path of the settings file that init writes without --dir, or "" if there is no such file.
func defaultSettings(a *cli.App) string {
	for _, dir := range []string{a.ConfigDir(), systemConfigDir} {
		path := filepath.Join(dir, settingsFile)
		if _, err := os.Stat(path); dir != "" && err == nil {
			return path
		}
	}
	return ""
}

func (p nodePaths) settings() string       { return filepath.Join(p.config, settingsFile) }
func (p nodePaths) principals() string     { return filepath.Join(p.config, devPrincipals) }
func (p nodePaths) data() string           { return filepath.Join(p.state, "data") }
func (p nodePaths) credentials() trust.Dir { return trust.Dir(filepath.Join(p.state, "credentials")) }

// chosenSettings returns the settings that follow from init's flags other than --set, on top of any earlier settings.
func (o *initOptions) chosenSettings(p nodePaths) (map[string]string, error) {
	settings, err := o.earlierSettings(p)
	if err != nil {
		return nil, err
	}
	for offset, key := range []string{"grpc-addr", "http-addr", "peer-addr"} {
		_, port, _ := net.SplitHostPort(cmp.Or(settings[key], o.address(offset)))
		host := ""
		if cli.IsLoopback(o.address(offset)) {
			host = o.host
		}
		settings[key] = net.JoinHostPort(host, port)
	}
	settings["node-id"] = cmp.Or(o.node, settings["node-id"], "n1")
	settings["data-dir"] = cmp.Or(settings["data-dir"], p.data())
	settings["audit-log"] = cmp.Or(settings["audit-log"], filepath.Join(p.state, "audit.log"))
	settings["credentials-dir"] = string(p.credentials())
	settings["auth-config"] = p.principals()
	if len(o.names) > 0 {
		settings["certificate-names"] = strings.Join(o.names, ",")
	}
	return settings, nil
}

// settings returns all settings of the new node, including those of --set, and validates them as serve will.
func (o *initOptions) settings(a *cli.App, p nodePaths, token *trust.Token) (map[string]string, error) {
	settings, err := o.chosenSettings(p)
	if err != nil {
		return nil, err
	}
	if token != nil {
		settings["join"] = token.Members[0]
	}
	cfg := server.DefaultConfig()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	serveFlags(flags, &cfg)
	lists := map[string][]string{}
	for _, pair := range o.set {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || flags.Lookup(key) == nil {
			key = conceal.Key(key)
			return nil, &cli.UsageError{Err: fmt.Errorf("set has %.64q, want key=value with a setting of a node", key),
				Try: "`sealane serve --help` shows the settings"}
		}
		if slices.Contains([]string{"node-id", "credentials-dir", "auth-config", "join"}, key) {
			return nil, cli.Usagef("set has %s, which init sets itself", key)
		}
		if key == "cluster-key" && o.adopt {
			o.oldKeyFile = value // its keys move into credentials-dir, which replaces this setting
			continue
		}
		if cli.IsList(flags.Lookup(key)) {
			lists[key] = append(lists[key], value)
			value = strings.Join(lists[key], ",")
		}
		settings[key] = value
	}
	if _, port, err := net.SplitHostPort(settings["peer-addr"]); err == nil {
		settings["advertise-peer-addr"] = cmp.Or(settings["advertise-peer-addr"], net.JoinHostPort(o.host, port))
	}
	a.WrapFlags(flags)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if err := flags.Lookup(key).Value.Set(settings[key]); err != nil {
			return nil, cli.Usagef("set: %s is %.64q, %w", key, conceal.Text(settings[key]), err)
		}
	}
	if err := cfg.Validate(); err != nil {
		return nil, configError(err)
	}
	return settings, nil
}

// prepare creates the node's directories and checks that they are writable. It refuses directories that hold another
// node.
func (o *initOptions) prepare(p nodePaths) error {
	var files, data []string
	if !p.unfinished() {
		if text, err := os.ReadFile(p.settings()); err == nil && !isPackageDefault(string(text)) && !o.adopt {
			files = append(files, p.settings())
		}
		files = append(files, p.principals(), string(p.credentials()))
	}
	if !o.adopt {
		data = append(data, filepath.Join(p.state, "IDENTITY"))
	}
	// With --keys, existing data is allowed: it may be a restored backup.
	if !o.adopt && o.keys == "" && hasData(p.data()) {
		data = append(data, p.data())
	}
	occupied := slices.DeleteFunc(slices.Concat(files, data), func(path string) bool { return !exists(path) })
	if len(occupied) > 0 {
		try := "name another directory with --dir; if that node is of no more use, stop it and move these away"
		if !exists(string(p.credentials())) && !o.adopt {
			try = "to secure that node and keep its data, stop it and add --adopt; " +
				"for a new node, name another directory with --dir"
		}
		return &cli.UsageError{
			Err: fmt.Errorf("a node is set up here already: %s", strings.Join(occupied, ", ")),
			Try: try,
		}
	}
	for dir, mode := range map[string]fs.FileMode{p.config: 0o755, p.state: 0o750} {
		if err := durable.MakeDir(dir, mode); err != nil {
			return cli.Usagef("dir: %w", err)
		}
		probe, err := os.CreateTemp(dir, ".init")
		if err != nil {
			return cli.Usagef("dir: %s: %w", dir, cli.Cause(err))
		}
		if err := errors.Join(probe.Close(), os.Remove(probe.Name())); err != nil {
			return err
		}
	}
	return nil
}

// isPackageDefault reports whether a settings file sets nothing beyond the default of the Debian package.
func isPackageDefault(text string) bool {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && line[0] != '#' && line != "data-dir: "+systemStateDir {
			return false
		}
	}
	return true
}

// pendingKey returns the path of the file that holds the seed of the member key while init runs. The file is written
// before the credentials, and removed last.
func (p nodePaths) pendingKey() string { return filepath.Join(p.state, "member.pending") }

// unfinished reports whether the node's files were left by an interrupted init, so that a new run may replace them.
// init writes the credentials before the settings, so without credentials any settings are the user's own. If there is
// a certificate, the node has already run.
func (p nodePaths) unfinished() bool {
	credentials := p.credentials()
	return exists(p.pendingKey()) && exists(string(credentials)) && !exists(credentials.Path(trust.CertificateFile))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// memberKey returns the member key of an interrupted run, or else generates and saves a key. The key must be reused,
// because the cluster may have bound the token to it even though the response was lost.
func (p nodePaths) memberKey() (ed25519.PrivateKey, error) {
	if seed, err := os.ReadFile(p.pendingKey()); err == nil && len(seed) == ed25519.SeedSize {
		return ed25519.NewKeyFromSeed(seed), nil
	}
	key := trust.NewMemberKey()
	return key, durable.WriteFile(p.pendingKey(), key.Seed(), 0o600)
}

// write stores the node's files. The settings file comes last, so that a node never starts with only some of its files.
func (p nodePaths) write(e trust.Enrollment, settings map[string]string, token *trust.Token) error {
	member, err := p.memberKey()
	if err != nil {
		return err
	}
	if err := p.credentials().Create(e.Shared, member); err != nil {
		return err
	}
	if err := p.credentials().SetOutbox(e.Outbox); err != nil {
		return err
	}
	if token != nil {
		if err := p.noteInvitation(token); err != nil {
			return err
		}
	}
	text, err := yaml.Marshal(settings)
	if err != nil {
		return err
	}
	text = append([]byte("# The keys are the flags of `sealane serve --help`.\n"), text...)
	if err := durable.WriteFile(p.principals(), e.Principals, 0o640); err != nil {
		return err
	}
	if err := durable.WriteFile(p.settings(), text, 0o640); err != nil {
		return err
	}
	return p.chownToOwner()
}

// chownToOwner makes the node's user the owner of the state directory, and lets that user's group read the settings and
// the principals.
func (p nodePaths) chownToOwner() error {
	if p.owner == nil {
		return nil
	}
	uid, err := strconv.Atoi(p.owner.Uid)
	if err != nil {
		return err
	}
	gid, err := strconv.Atoi(p.owner.Gid)
	if err != nil {
		return err
	}
	err = filepath.WalkDir(p.state, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, uid, gid)
	})
	return errors.Join(err, os.Chown(p.principals(), -1, gid), os.Chown(p.settings(), -1, gid))
}

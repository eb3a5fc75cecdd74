package nodes

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/trust"
)

const initHelp = `Sets up this host as a node with TLS and authentication. ` + "`sealane serve`" + `, or the systemd unit, then needs
no flag.

Without a token it makes a new cluster: a certificate authority, a cluster key, and the administrator's API
key, which it prints once and saves in a context. With a token from ` + "`sealane cluster invite`" + ` it fetches
the authority, the cluster key, the principals, the backup settings and the settings that all nodes share
from a member. The node's own keys never leave the host.

As root it writes to /etc/sealane and /var/lib/sealane, and otherwise to ~/.config/sealane and
~/.local/state/sealane. It overwrites no earlier set-up. It can be repeated: after an interruption it
starts again, and after a success it changes nothing. A node that has not joined yet takes a newer token.

With --adopt it secures a stopped node that has run without TLS, and keeps its data, settings and cluster
key. Repeat with --set what the node got from flags or variables, such as data-dir and cluster-key.`

// initOptions are the flags of init.
type initOptions struct {
	host, node, tokenFile, dir, keys, context string
	port                                      uint16
	set, names, lostKeys                      []string
	adopt                                     bool

	// oldKeyFile is the value of --set cluster-key for an adopted node.
	oldKeyFile string
}

// initResult describes the node that init has set up. --output json prints it.
type initResult struct {
	Node    string `json:"node_id"`
	Config  string `json:"config"`
	CA      string `json:"tls_ca"`
	Context string `json:"context,omitempty"`
	APIKey  string `json:"api_key,omitempty"`
	// Unchanged means that an earlier run had already set up the node.
	Unchanged bool `json:"unchanged,omitempty"`
}

var clusterKeyID = regexp.MustCompile(`^[0-9a-f]{8}$`)

func initCommand(a *cli.App) *cobra.Command {
	var o initOptions
	c := &cobra.Command{
		Use:   "init --advertise HOST [--token-file FILE]",
		Short: "Set up a node of a secure cluster",
		Long:  initHelp,
		Args:  cli.Args(),
		RunE:  func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), a) },
	}
	f := c.Flags()
	f.StringVar(&o.host, "advertise", "", "name or IP address at which nodes and clients reach this host; required")
	f.StringVar(&o.tokenFile, "token-file", "",
		"file with a token from 'sealane cluster invite', or - for standard input")
	f.StringVar(&o.node, "node-id", "",
		"ID of the first node; default: n1, or that of the token or the adopted settings")
	f.Uint16Var(&o.port, "port", 7450, "port for gRPC; the next is for REST, and the one after it for other nodes")
	f.StringVar(&o.dir, "dir", "", "keep the settings, credentials and data in this directory")
	f.StringArrayVar(&o.set, "set", nil, "a further setting of 'sealane serve', as key=value; may be repeated")
	f.StringVar(&o.keys, "keys", "", "to restore a backup, or to adopt a further node: a directory with the cluster's "+
		"cluster.keys, authority.pem, auth.yaml and sealane.yaml")
	f.BoolVar(&o.adopt, "adopt", false, "secure the node that has run here without TLS")
	f.StringSliceVar(&o.lostKeys, "lost-key", nil,
		"with --adopt: ID of a cluster key of which no copy is left; its secrets stay unreadable")
	a.ListFromFile(c, "lost-key", &o.lostKeys, cli.IDKind{Name: "the ID of a lost key", Valid: clusterKeyID.MatchString})
	f.StringSliceVar(&o.names, "certificate-names", nil,
		"further names under which clients reach the nodes, such as a load balancer's")
	f.StringVar(&o.context, "context", "", "name of the context to save; default: HOST")
	return c
}

func (o *initOptions) run(ctx context.Context, a *cli.App) error {
	token, err := o.check(a)
	if err != nil {
		return err
	}
	p, err := pathsFor(a, o.dir)
	if err != nil {
		return err
	}
	settings, err := o.settings(a, p, token)
	if err != nil {
		return err
	}
	result := initResult{Node: settings["node-id"], Config: p.settings(), CA: p.credentials().Path(trust.TrustedFile)}
	if o.isRepeat(p, settings, token) {
		return o.repeat(ctx, a, p, token, result)
	}
	contexts, err := a.Contexts()
	if err != nil {
		return err
	}
	if err := o.prepare(p); err != nil { // fail before the token is used up
		return err
	}
	name := cmp.Or(o.context, o.host)
	if p.unfinished() && contexts.All[name].CA == result.CA {
		contexts.Forget(name) // an interrupted run saved this context, with an API key that this run replaces
	}
	makesKey := token == nil && !o.sharesPrincipals()
	_, taken := contexts.All[name]
	if name == cli.NoContext || taken && makesKey {
		return &cli.UsageError{Err: fmt.Errorf("context %q is taken", name),
			Try: "name another with --context, or forget it and its key with `sealane context remove`"}
	}
	var e trust.Enrollment
	if token == nil {
		e, result.APIKey, err = o.bootstrap(ctx, a, p, settings)
	} else {
		e, err = enroll(ctx, a, p, token, settings)
	}
	if err != nil {
		return err
	}
	if err := p.write(e, settings, token); err != nil {
		return err
	}
	if makesKey || !taken && contexts.Current == "" {
		contexts.All[name] = cli.Context{Addr: o.reachedAt(settings, "grpc-addr"), CA: result.CA, APIKey: result.APIKey}
		contexts.Current = name
		result.Context = name
		if err := a.SaveContexts(contexts); err != nil {
			result.Context = ""
			a.PrintWarnings("context", []string{"not saved: " + err.Error()})
		}
	}
	a.PrintWarnings("init", o.hostWarnings(ctx, p))
	if err := o.print(a, result, p, o.reachedAt(settings, "http-addr")); err != nil {
		return err
	}
	if to := settings["backup-to"]; to != "" && token != nil && !a.JSON() {
		fmt.Fprintf(a.Out, "It shares the backups in %s, so give it the same credentials or mount as the others.\n",
			cli.Printable(to))
	}
	if e.Outbox.Database != "" && settings["outbox-namespace"] == "" && !a.JSON() {
		fmt.Fprintf(a.Out, "It relays the outbox namespace %q, if you give it the database %q in outbox-database.\n",
			e.Outbox.Namespace, e.Outbox.Database)
	}
	// Removing the pending member key's file marks init as finished, which must wait until the administrator's API key
	// has been printed.
	return durable.RemoveFile(p.pendingKey())
}

// lookupWithin is the timeout of the DNS lookup of the advertised name.
const lookupWithin = 2 * time.Second

// hostWarnings returns a warning if this host cannot resolve the advertised name. That is not an error, since other
// hosts may resolve the name, now or soon.
func (o *initOptions) hostWarnings(ctx context.Context, p nodePaths) []string {
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	if _, err := net.DefaultResolver.LookupHost(ctx, o.host); err == nil {
		return nil
	}
	return []string{fmt.Sprintf("advertise is %q, a name that this host cannot resolve; if it is wrong, "+
		"correct advertise-peer-addr in %s before the node starts", o.host, p.settings())}
}

// check validates the flags and returns the token, if there is one.
func (o *initOptions) check(a *cli.App) (*trust.Token, error) {
	o.host = strings.Trim(o.host, "[]")
	ip := net.ParseIP(o.host)
	switch {
	case o.host == "":
		return nil, cli.Usagef("advertise is missing: the name or IP address at which others reach this host")
	case ip.IsUnspecified() || ip == nil && !hostName.MatchString(o.host):
		return nil, cli.Usagef("advertise is %.64q, want one host name or IP address; --port sets the ports", o.host)
	case o.port == 0 || o.port > 65533:
		return nil, cli.Usagef("port is %d, want 1 to 65533", o.port)
	case len(o.lostKeys) > 0 && !o.adopt:
		return nil, cli.Usagef("lost-key is only for --adopt")
	case o.tokenFile == "":
		return nil, nil
	case o.adopt:
		return nil, cli.Usagef("adopt is for a node that is a member already, and needs no token")
	case o.keys != "":
		return nil, cli.Usagef("keys is for the first node of a restored cluster; a token brings the keys")
	}
	token, err := readToken(a, o.tokenFile)
	if err != nil {
		return nil, err
	}
	if o.node != "" && o.node != token.Node {
		return nil, cli.Usagef("node-id is %q, and the token is for %q", o.node, token.Node)
	}
	if cli.IsLoopback(o.address(0)) && !cli.IsLoopback(token.Members[0]) {
		return nil, cli.Usagef("advertise is %q, which the member at %s cannot reach", o.host, token.Members[0])
	}
	if slices.Contains(token.Members, o.address(2)) {
		return nil, cli.Usagef("advertise is %q, and a member has that address; if this host replaces it, "+
			"first run `sealane cluster remove NODE --gone --reason TEXT --wait`, and make a new token", o.host)
	}
	o.node = token.Node
	return &token, nil
}

func readToken(a *cli.App, path string) (trust.Token, error) {
	if _, err := trust.ParseToken(path); err == nil {
		return trust.Token{}, cli.Usagef(
			"token-file names a file, and here stands a token: others can see it, so make a new one")
	}
	in := a.In
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return trust.Token{}, cli.Usagef("token-file: %.200s: %w", path, cli.Cause(err))
		}
		defer file.Close()
		in = file
	} else if cli.IsTerminal(in) {
		fmt.Fprintln(a.Err, "Paste the token, then press Enter and Ctrl-D:")
	}
	text, err := input.Text(in, trust.MaxTokenBytes)
	if err != nil {
		return trust.Token{}, cli.Usagef("token-file: %s: %w", path, cli.Cause(err))
	}
	token, err := trust.ParseToken(string(text))
	if err != nil {
		return token, cli.Usagef("token-file: %s %w", path, err)
	}
	return token, nil
}

// address returns the advertised host with the gRPC port plus offset: 0 gives the gRPC port, 1 the HTTP port, and 2 the
// peer port.
func (o *initOptions) address(offset int) string {
	return net.JoinHostPort(o.host, strconv.Itoa(int(o.port)+offset))
}

// reachedAt returns the advertised address for the setting key, grpc-addr or http-addr. It follows any change that
// --set has made.
func (o *initOptions) reachedAt(settings map[string]string, key string) string {
	_, port, _ := net.SplitHostPort(settings[key])
	return cmp.Or(settings["advertise-"+key], net.JoinHostPort(o.host, port))
}

// enroll redeems a token, and adds the member's address and the cluster's shared settings to settings.
func enroll(
	ctx context.Context, a *cli.App, p nodePaths, token *trust.Token, settings map[string]string,
) (e trust.Enrollment, err error) {
	member, err := p.memberKey()
	if err != nil {
		return e, err
	}
	if e, settings["join"], err = redeem(ctx, a, token, member); err != nil {
		return e, err
	}
	offered := map[string][]string{} // a list comes as one pair for each item
	for _, pair := range e.Settings {
		key, value, _ := strings.Cut(pair, "=")
		offered[key] = append(offered[key], value)
	}
	if to, given := settings["backup-to"]; given && to == "" { // the other backup settings are invalid without it
		maps.DeleteFunc(offered, func(key string, _ []string) bool { return strings.HasPrefix(key, "backup-") })
	}
	for key, values := range offered {
		if _, given := settings[key]; !given {
			settings[key] = strings.Join(values, ",")
		}
	}
	return e, nil
}

// redeem exchanges a token for credentials, and also returns the address of the member that accepted it.
func redeem(
	ctx context.Context, a *cli.App, token *trust.Token, member ed25519.PrivateKey,
) (trust.Enrollment, string, error) {
	a.StatusLine("asking " + cli.Printable(strings.Join(token.Members, ", ")))
	defer a.StatusLine("")
	dial := a.Dialer
	if dial == nil {
		dial = dialPeer
	}
	return token.Enroll(ctx, dial, member)
}

func dialPeer(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (o *initOptions) print(a *cli.App, r initResult, p nodePaths, httpAddr string) error {
	if a.JSON() {
		return a.PrintRaw(r)
	}
	fmt.Fprintf(a.Out, "Node %s is set up in %s.\n\n", r.Node, r.Config)
	if r.APIKey != "" {
		fmt.Fprintf(a.Out, "The administrator's API key, which is not shown again:\n  %s\n", r.APIKey)
		if r.Context != "" {
			fmt.Fprintf(a.Out, "Your commands on this host use it, through the context %q.\n", r.Context)
		}
		fmt.Fprintf(a.Out, "Clients need a copy of %s. The console is at https://%s.\n\n", r.CA, httpAddr)
		kept := []string{
			p.credentials().Path(trust.ClusterKeysFile), p.credentials().Path(trust.AuthorityFile),
			p.principals(), p.settings(),
		}
		fmt.Fprintf(a.Out,
			"Keep that key, and copies of these files, in a safe place off this host. "+
				"Backups hold none of them:\n  %s\n\n",
			strings.Join(kept, "\n  "))
	}
	switch {
	case o.adopt && r.APIKey != "":
		fmt.Fprintf(a.Out,
			"On each other node run this too, with those files in the directory of --keys. "+
				"Then start them all:\n  %s\n", p.start)
	case o.adopt:
		fmt.Fprintf(a.Out, "Start it once all nodes are set up:\n  %s\n", p.start)
	case r.APIKey == "":
		fmt.Fprintf(a.Out, "Start it within a day, and it joins the cluster:\n  %s\n", p.start)
	default:
		if o.keys != "" {
			printRestore(a, p, r.Node)
		}
		fmt.Fprintf(a.Out, "Start it, and invite each further node:\n  %s\n  sealane cluster invite NODE\n", p.start)
	}
	return nil
}

func printRestore(a *cli.App, p nodePaths, node string) {
	fmt.Fprintf(a.Out, "Restore before its first start:\n  sealane backup restore DIR --data-dir %s --node-id %s\n",
		cli.ShellWord(p.data()), node)
	if p.owner != nil {
		fmt.Fprintf(a.Out, "  chown -R %s: %s\n", systemUser, p.state)
	}
}

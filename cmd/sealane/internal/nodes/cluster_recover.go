package nodes

import (
	"cmp"
	"errors"
	"net"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/lockout"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
)

const recoverAccessHelp = `Makes a new administrator's key, and revokes the old one on all nodes. Run it on the host of any running node, as a
user who may write that node's files. It needs no API key, and the cluster must have a leader.

The old key is each key of the principal "admin" in the file of principals, and each that this command or
` + "`sealane cluster lock-out`" + ` has made. Other keys stay. Saved contexts with an old key get the new one.
The command lists the remaining keys of that file, and those with the role cluster. If it is interrupted, run it
again with the same file.

If the node has its settings as flags, repeat its --data-dir and --tls-ca, or its --credentials-dir. In a container,
generate the key outside with ` + "`sealane api-key new FILE`" + `, and pass it on standard input with --new-key -.`

func clusterRecoverAccess(a *cli.App) *cobra.Command {
	var node nodeLocation
	var given cli.Context
	var o lockout.Options
	run := func(cmd *cobra.Command, _ []string) error {
		cfg, err := node.settings(a)
		if err != nil {
			return err
		}
		target := ownClientPort(&cfg)
		target.Addr = cmp.Or(given.Addr, target.Addr)
		target.CA = cmp.Or(given.CA, target.CA)
		return lockout.Recover(cmd.Context(), a, o, target, trust.RescueFileOf(cfg.CredentialsDir, cfg.DataDir))
	}
	c := &cobra.Command{
		Use:   "recover-access --new-key FILE --reason TEXT",
		Short: "Replace a lost administrator's key, on a node's host",
		Long:  recoverAccessHelp,
		Args:  cli.Args(),
		RunE:  run,
	}
	o.Register(a, c)
	f := c.Flags()
	f.StringVar(&node.config, "config", "", "the node's file of settings; default: the one that 'sealane serve' reads")
	f.StringVar(&node.dataDir, "data-dir", "", "the node's data directory; default: from its settings")
	f.StringVar(&node.credentialsDir, "credentials-dir", "", "the node's credentials-dir; default: from its settings")
	f.BoolVar(&node.plaintext, "api-plaintext", false, "the node runs with --api-plaintext; default: from its settings")
	f.StringVar(&given.Addr, "addr", "", "gRPC address of this host's node; default: from its settings")
	f.StringVar(&given.CA, "tls-ca", "", "PEM file of the CA that signed its certificate; default: from its settings")
	cli.DurationVar(f, &a.Timeout, "timeout", cli.DefaultTimeout, "how long to wait for a response, 1ms to 10m")
	return c
}

// nodeLocation holds the flags with which recover-access finds the local node. They are named like the flags of serve.
type nodeLocation struct {
	config, dataDir, credentialsDir string
	plaintext                       bool
}

// settings returns as much of the node's settings as the flags, the environment and the settings file tell.
func (n nodeLocation) settings(a *cli.App) (server.Config, error) {
	byFlags := n.dataDir != "" || n.credentialsDir != ""
	if !byFlags {
		n.config = cmp.Or(n.config, defaultSettings(a))
	}
	cfg, err := ReadSettings(n.config, a.Env)
	if err != nil {
		return cfg, err
	}
	cfg.DataDir = cmp.Or(n.dataDir, cfg.DataDir)
	cfg.CredentialsDir = cmp.Or(n.credentialsDir, cfg.CredentialsDir)
	cfg.APIPlaintext = cfg.APIPlaintext || n.plaintext
	const try = "for a node from `init --dir DIR`, add --config DIR/sealane.yaml; " +
		"for a node with its settings as flags, repeat its --data-dir and --tls-ca"
	switch {
	case cfg.CredentialsDir == "" && cfg.DataDir == "":
		err = errors.New("config is missing: the settings of a node on this host")
	case cfg.AuthConfig == "" && !byFlags:
		err = errors.New("this node has no auth-config, so it needs no key")
	default:
		return cfg, nil
	}
	return cfg, &cli.UsageError{Err: err, Try: try}
}

// ownClientPort returns the address and TLS settings with which a command reaches the node on its own host. It uses a
// host name that the node's certificate has.
func ownClientPort(cfg *server.Config) cli.Context {
	host, port, _ := net.SplitHostPort(cfg.GRPCAddr)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _, _ = net.SplitHostPort(cmp.Or(cfg.AdvertisePeerAddr, cfg.PeerAddr))
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	own := cli.Context{Addr: net.JoinHostPort(host, port), Plaintext: cfg.APIPlaintext}
	switch {
	// Set no CA: the issuer of api-tls-cert is unknown, so the system's authorities are used.
	case cfg.APIPlaintext, cfg.APITLSCert != "":
	case cfg.CredentialsDir != "":
		own.CA = trust.Dir(cfg.CredentialsDir).Path(trust.TrustedFile)
	default:
		own.CA = cfg.TLSCA
	}
	return own
}

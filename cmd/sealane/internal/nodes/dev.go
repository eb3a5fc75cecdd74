package nodes

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/definitions"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/server"
)

const devHelp = `Starts a single node for development. It needs no configuration and permits destinations on this machine.

-f takes the files of ` + "`sealane apply`" + `. The node is ready once it has applied them.

Without --data-dir, all data is kept in memory and lost when the process ends. With it, data survives
restarts. The node generates its own cluster key for the secrets of destinations, and stores it with its
data.

--tls DIR turns on TLS and authentication, which a node needs to listen beyond this machine. If the files
in DIR are missing, they are generated as by ` + "`sealane certs dev`" + `.`

func devCommand(a *cli.App) *cobra.Command {
	cfg := server.DefaultConfig()
	cfg.NodeID = "dev"
	cfg.LogLevel = "warn"
	cfg.PeerAddr = ""
	cfg.AllowLoopbackDestinations = true
	var dir string
	var files []string
	c := &cobra.Command{
		Use: "dev", Short: "Start a single node for development", Long: devHelp, Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ignoreReloads()
			if err := fillFlags(cmd.Flags(), "", a.Env); err != nil {
				return err
			}
			cfg.InMemory = cfg.DataDir == ""
			if cfg.Shards == 0 && !hasData(cfg.DataDir) {
				cfg.Shards = config.DevShards
			}
			if dir != "" {
				if !exists(filepath.Join(dir, devPrincipals)) {
					if err := MakeDevCerts(dir, nil); err != nil {
						return err
					}
				}
				UseDevCerts(&cfg, dir)
			}
			if err := cfg.Validate(); err != nil {
				return configError(err)
			}
			cleanup, err := OwnClusterKey(&cfg, dir)
			if err != nil {
				return err
			}
			defer cleanup()
			if contexts, _ := a.Contexts(); contexts.Current != "" {
				a.PrintWarnings("context",
					[]string{fmt.Sprintf("commands without --addr go to the cluster of the context %q; "+
						"`sealane context use none` changes that", contexts.Current)})
			}
			var applied atomic.Bool
			cfg.Seams.Preparing = func() bool { return len(files) > 0 && !applied.Load() }
			return serve(cmd.Context(), a, cfg, func(n *server.Node) error {
				if err := applyFiles(cmd.Context(), a, files, n, cfg, dir); err != nil {
					return err
				}
				applied.Store(true)
				welcome(a, n, cfg, dir)
				return nil
			})
		},
	}
	c.Flags().StringArrayVarP(&files, "file", "f", nil,
		"YAML or JSON file with definitions to apply at the start, or a directory of them; may be repeated")
	c.Flags().StringVar(&cfg.DataDir, "data-dir", "", "keep everything in this directory instead of in memory")
	c.Flags().StringVar(&dir, "tls", "",
		"enable TLS and authentication with the files in this directory; generates them if missing")
	nodeFlags(c.Flags(), &cfg)
	return c
}

// hasData reports whether a data directory has been used before, in which case its number of shards is fixed.
func hasData(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) > 0
}

// applyFiles runs `sealane apply` against the node. The shell's variables and saved context may name another cluster or
// namespace, so they count only as the credentials for a principals file that the user has given.
func applyFiles(ctx context.Context, a *cli.App, files []string, n *server.Node, cfg server.Config, dir string) error {
	if len(files) == 0 {
		return nil
	}
	// Programs that start a node expect its addresses in the first line of standard output.
	own := &cli.App{In: a.In, Out: a.Err, Err: a.Err, Now: a.Now}
	args := []string{"--context", cli.NoContext, "--addr", dialable(n.GRPCAddr()), "--yes"}
	if dir != "" {
		client := filepath.Join(dir, devClient)
		args = append(args, "--tls-ca", cfg.TLSCA, "--tls-cert", client+".pem", "--tls-key", client+".key")
	} else if cfg.AuthConfig != "" {
		own.Env = a.Env
	}
	for _, file := range files {
		args = append(args, "--file", file)
	}
	apply := definitions.ApplyAllCommand(own)
	own.ConfigureRoot(apply)
	apply.SilenceErrors = true
	apply.SilenceUsage = true
	apply.SetArgs(args)
	return apply.ExecuteContext(ctx)
}

// dialable replaces a listener's wildcard by the loopback address, which the node's certificate names.
func dialable(address string) string {
	if bound, err := netip.ParseAddrPort(address); err == nil && bound.Addr().IsUnspecified() {
		return fmt.Sprintf("127.0.0.1:%d", bound.Port())
	}
	return address
}

func welcome(a *cli.App, n *server.Node, cfg server.Config, dir string) {
	if dir != "" {
		fmt.Fprintf(a.Out, "sealane dev is ready with TLS and authentication: gRPC %s, HTTP https://%s\n\n",
			n.GRPCAddr(), n.HTTPAddr())
		howToCall(a, dir, n.HTTPAddr())
		return
	}
	kept := "in memory: gone when this process ends"
	if !cfg.InMemory {
		kept = "in " + cfg.DataDir
	}
	fmt.Fprintf(a.Out, `sealane dev is ready: gRPC %s, HTTP http://%s, %s

Try it from another terminal:
  sealane sink
  curl -X PUT http://%[2]s/v1/destinations/hello -d '{"http":{"url":"http://%[4]s/ok"}}'
  curl http://%[2]s/v1/destinations/hello/messages -H 'Content-Type: text/plain' -d 'hello'
  sealane message list%[5]s

Ctrl-C stops it.
`, n.GRPCAddr(), n.HTTPAddr(), kept, defaultSinkAddr, cli.AddrFlagFor(n.GRPCAddr()))
}

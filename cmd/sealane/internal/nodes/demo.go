package nodes

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/program/demo"
)

const demoHelp = `Starts a real node and a receiver, and demonstrates delivery, retries, dead letters with their export
and replay, resolving an uncertain message, a circuit breaker, a stream read by two consumer groups, and
recovery after the node is killed. Then two nodes join, a leader is killed, and a follower answers behind a
read barrier. At the end it compares the receiver's records with the cluster's, and exits with 1 if they
disagree. Everything is removed afterwards.

With --keep it runs a node with sample traffic instead, and prints the address of its web console. Ctrl-C
stops it.`

func demoCommand(a *cli.App) *cobra.Command {
	var keep bool
	var grpcAddr, httpAddr string
	c := &cobra.Command{
		Use: "demo", Short: "Run a demonstration of half a minute", Long: demoHelp, Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			binary, err := os.Executable()
			if err != nil {
				return fmt.Errorf("demo: this binary: %w", err)
			}
			// A reader that goes away (`| head`) must not end this process before the node is stopped and everything is
			// removed.
			signal.Ignore(syscall.SIGPIPE)
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			_, plain := a.LookupEnv("NO_COLOR")
			run := demo.Run
			if keep {
				run = demo.Keep
			}
			return run(ctx, demo.Options{
				Binary: binary, Env: withoutSealaneVars(a.Env), Out: a.Out, Bold: cli.IsTerminal(a.Out) && !plain,
				GRPCAddr: grpcAddr, HTTPAddr: httpAddr,
			})
		},
	}
	c.Flags().BoolVar(&keep, "keep", false, "keep a node running with sample traffic, to explore in the console")
	c.Flags().StringVar(&grpcAddr, "grpc-addr", "", "where the node serves gRPC; default: a free port of 127.0.0.1")
	c.Flags().StringVar(&httpAddr, "http-addr", "",
		"where the node serves HTTP and the console; default: a free port of 127.0.0.1")
	return c
}

// withoutSealaneVars removes the SEALANE_ variables from an environment, so that only the demo configures its node.
func withoutSealaneVars(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(kv string) bool { return strings.HasPrefix(kv, envPrefix) })
}

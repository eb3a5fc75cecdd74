package nodes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/program/sink"
)

const defaultSinkAddr = "127.0.0.1:7460"

const sinkHelp = `Starts a webhook receiver that simulates failures. The path of a request selects its response:

  /ok                     200
  /verify                 with --secrets: 200 if the signature is valid, else 401
  /status/{code}          that status
  /flaky/{n}              503 for the first n requests with a webhook-id, then 200
  /retry-after/{seconds}  503 with Retry-After for the first request with a webhook-id, then 200
  /slow/{duration}        200 after the duration
  /hang                   no answer
  /drop                   reads the whole body, then closes the connection without an answer

On a terminal, or with --secrets or --verbose, each request is printed with its signature.

Every request is recorded before it is answered:

  GET /_received          what was received; ?since=N from a sequence number on
  DELETE /_received       forget it
  PUT /_mode/PATH?as=/X   from now on PATH answers as /X; without as, as itself again`

func sinkCommand(a *cli.App) *cobra.Command {
	var o sink.Options
	var listen string
	c := &cobra.Command{
		Use: "sink", Short: "Start a test webhook receiver with scriptable responses", Long: sinkHelp, Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			// A program may read only the first line from a pipe, so further lines would block the sink.
			if cli.IsTerminal(a.Out) || o.SecretsFile != "" || bool(a.Verbose) {
				o.Log = a.Out
			}
			return runSink(ctx, a, listen, o)
		},
	}
	c.Flags().StringVar(&listen, "listen", defaultSinkAddr, "address to listen on; port 0 takes a free one")
	c.Flags().StringVar(&o.RecordFile, "record-file", "",
		"append one JSON line per request to this file, before it is answered")
	c.Flags().StringVar(&o.SecretsFile, "secrets", "",
		"verify signatures with each whsec_ secret in this file, which is read for every request")
	c.Flags().IntVar(&o.Records, "records", sink.DefaultRecords,
		"requests to keep in memory; -1 keeps none and only counts")
	return c
}

func runSink(ctx context.Context, a *cli.App, listen string, o sink.Options) error {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return cli.Usagef("listen is %q: %w", listen, err)
	}
	s, err := sink.New(o)
	if err != nil {
		l.Close()
		return &cli.UsageError{Err: err}
	}
	srv := &http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(l) }()
	fmt.Fprintf(a.Out, "sealane sink: ready on http://%s\n", l.Addr())
	select {
	case err = <-served:
	case <-ctx.Done():
		err = srv.Close() // not Shutdown, which would wait for requests to /hang
		<-served
	}
	fmt.Fprintf(a.Out, "sealane sink: received %d requests\n", s.Count())
	return errors.Join(err, s.Close())
}

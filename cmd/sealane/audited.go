package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// auditedCommand makes a command that changes one thing in one call, and requires a reason.
func (a *app) auditedCommand(
	verb, argument, short string, run func(ctx context.Context, c *client.Client, subject, reason string) error,
) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: verb + " " + argument + " --reason TEXT", Short: short, Args: args(argument),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkReason(reason); err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error { return run(ctx, c, args[0], reason) })
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "why, for the audit; required")
	return c
}

type changeResponse interface {
	proto.Message
	GetUnchanged() bool
}

func (a *app) printAudited(resp changeResponse, subject, done string, warnings []string) error {
	if a.output == outputJSON {
		return a.printJSON(resp)
	}
	if resp.GetUnchanged() {
		done = "already " + done
	}
	_, err := fmt.Fprintf(a.out, "%s: %s\n", subject, done)
	a.printWarnings(subject, warnings)
	return err
}

func (a *app) printWarnings(subject string, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintf(a.err, "%s: warning: %s\n", subject, printable(w))
	}
}

func auditCells(r *sealanev1.AuditRecord) []string {
	return []string{at(r.GetAt()), or(r.GetActor(), "-"), or(r.GetReason(), "-")}
}

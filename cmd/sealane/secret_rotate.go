package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const rotateHelp = `Gives a webhook a new signing secret. During the grace time every request carries both signatures, also those of
messages that are already pending; after it, only the new one. The secret is generated and shown once, unless --stdin
supplies it.`

func (a *app) secretRotate() *cobra.Command {
	var grace time.Duration
	var stdin bool
	req := &sealanev1.RotateSecretRequest{}
	run := func(ctx context.Context, c *client.Client, name, reason string) error {
		req.Name, req.Reason, req.Grace = name, reason, durationpb.New(grace)
		resp, err := c.RotateSecret(ctx, req)
		if err != nil {
			return err
		}
		old := "no longer signs"
		if end := resp.GetPreviousSecretExpiresAt(); end != nil {
			old = "signs until " + at(end)
		}
		done := fmt.Sprintf("rotated in version %d; the old secret %s", resp.GetVersion(), old)
		if err := a.printAudited(resp, "destination "+name, done, resp.GetWarnings()); err != nil {
			return err
		}
		return a.printGeneratedSecret(name, resp)
	}
	c := a.auditedCommand("rotate", "DESTINATION", "Replace a webhook's signing secret, with a grace time", run)
	c.Long = rotateHelp
	c.PreRunE = func(*cobra.Command, []string) (err error) { // before the timeout begins
		if stdin {
			if req.Value, err = a.readSecret(); err == nil && req.Value == "" {
				err = usagef("standard input has no secret")
			}
		}
		return err
	}
	c.Flags().DurationVar(&grace, "grace", 24*time.Hour, "how long the old secret still signs, 0s to 720h")
	c.Flags().BoolVar(&stdin, "stdin", false, "read the new secret from standard input")
	c.Flags().BoolVar(&req.Force, "force", false, "rotate during a grace time; the oldest secret stops at once")
	c.Flags().StringVar(&req.RequestId, "request-id", "", "makes it safe to run the same command again")
	a.clientFlags(c)
	return c
}

// printGeneratedSecret shows the secret of a response, if it has one. JSON output has it already.
func (a *app) printGeneratedSecret(destination string, resp any) (err error) {
	if r, ok := resp.(interface{ GetGeneratedSecret() string }); ok && r.GetGeneratedSecret() != "" && a.output != outputJSON {
		_, err = fmt.Fprintf(a.out, "destination %s: signing secret, shown only once: %s\n", destination, r.GetGeneratedSecret())
	}
	return err
}

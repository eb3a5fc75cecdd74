package streams

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const streamEraseHelp = `Removes the payload, attributes and keys of an entry, and of every message and dead letter that was made of it, in an
audited operation. Pending messages are cancelled, held exports are abandoned, and readers skip the entry. It also
works after the entry was trimmed. This cannot be undone. Preview with --dry-run.

ENTRY_ID is PARTITION-OFFSET or an event ID. The bytes leave the files of every running node within a day, or with
--urgent within minutes; ` + "`sealane operation get`" + ` shows which nodes are done. Backups keep what was erased. The
reason is kept: put no personal data in it.`

func streamErase(a *cli.App) *cobra.Command {
	var p sealanev1.Erase
	var yes bool
	c := operations.NewCommand(a, "erase STREAM ENTRY_ID", "Remove the content of one entry and of its messages",
		streamEraseHelp,
		[]string{"STREAM", "ENTRY_ID"},
		func(cmd *cobra.Command, args []string, req *sealanev1.CreateOperationRequest) error {
			p.Stream = args[0]
			p.EntryId = args[1]
			req.Parameters = &sealanev1.CreateOperationRequest_Erase{Erase: &p}
			if p.DryRun && !a.JSON() {
				previewEntry(a, cmd, &p)
			}
			// A script is not asked and needs no --yes, because earlier releases did not require it.
			if reason, _ := cmd.Flags().GetString("reason"); p.DryRun || reason == "" || !a.CanAsk() {
				return nil
			}
			question := "Erase %s of entry " + p.EntryId + " of stream " + p.Stream + " and its messages, for good?"
			return operations.Confirm(a, cmd, yes, req, question)
		})
	c.Flags().BoolVar(&p.DryRun, "dry-run", false, "count, show a sample, and change nothing")
	c.Flags().BoolVar(&p.Urgent, "urgent", false, "have the nodes rewrite their files at once and at full speed")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return operations.WaitByDefault(c)
}

// previewEntry shows the entry that would be erased, so that a mistyped ID is noticed. It ignores errors, because the
// operation reports its own, and can succeed even after the stream was deleted.
func previewEntry(a *cli.App, cmd *cobra.Command, p *sealanev1.Erase) {
	_ = a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		resp, err := c.Streams().GetEntry(ctx, &sealanev1.GetEntryRequest{Name: p.Stream, EntryId: p.EntryId})
		if err == nil {
			fmt.Fprintf(a.Out, "entry %s of stream %s\n", p.EntryId, p.Stream)
			entryTable(resp).Print(a.Out)
		}
		return err
	})
}

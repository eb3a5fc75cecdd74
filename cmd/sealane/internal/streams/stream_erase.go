package streams

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
	"github.com/sealane/sealane/internal/stream"
)

const streamEraseHelp = `Removes the payload, attributes and keys of entries, and of every message and dead letter that
was made of them, in an audited operation. Pending messages are cancelled, held exports are abandoned, and readers skip
the entries. It also works after an entry was trimmed. This cannot be undone. Preview with --dry-run.

ENTRY_ID is PARTITION-OFFSET or an event ID. Each ID is an event ID, or the ID of a submitted message or a delayed
publish. --attribute erases all entries and messages of the namespace that have the attribute. Exports and copies in
the namespace's streams are erased too. The command runs as many operations as that takes, and with --no-wait only one.
With --all-namespaces, each namespace that is searched gets an operation of its own.

The bytes leave the files of every running node within a day, or with --urgent within minutes;
` + "`sealane operation get`" + ` shows which nodes are done. Backups keep what was erased. The reason is kept, and the
attribute is not: put no personal data in the reason.`

func streamErase(a *cli.App) *cobra.Command {
	var p sealanev1.Erase
	var o operations.Flags
	var yes bool
	c := &cobra.Command{
		Use:   "erase (STREAM ENTRY_ID | ID... | --attribute NAME=VALUE) --reason TEXT",
		Short: "Remove the content of entries and messages, such as those of one user", Long: streamEraseHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			what, err := readErased(cmd, args, &p)
			if err != nil {
				return err
			}
			req := operations.Request(&p)
			if cli.AllNamespaces(cmd) {
				if p.Stream != "" {
					return cli.Usagef("all-namespaces goes with --attribute or IDs, not with a stream")
				}
				if err := a.Confirm(yes || p.DryRun, "Erase everything "+what+" in all namespaces, for good?"); err != nil {
					return err
				}
				return operations.EraseAll(a, cmd, o, req)
			}
			if p.DryRun && !a.JSON() && p.Stream != "" {
				previewEntry(a, cmd, &p)
			}
			if err := operations.Confirm(a, cmd, yes, req, "Erase %s "+what+", for good?"); err != nil {
				return err
			}
			if o.NoWait && p.Attribute == "" {
				return operations.Start(a, cmd, o, req)
			}
			return operations.EraseAll(a, cmd, o, req)
		},
	}
	o.Register(c)
	cli.AllNamespacesFlag(c)
	c.Flags().StringVar(&p.Attribute, "attribute", "", "erase everything that has this attribute, such as user=42")
	c.Flags().BoolVar(&p.DryRun, "dry-run", false, "count, show a sample, and change nothing")
	c.Flags().BoolVar(&p.Urgent, "urgent", false, "have the nodes rewrite their files at once and at full speed")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return a.ArgsFromFile(operations.WaitByDefault(c), cli.IDKind{Name: "an event or message ID", Valid: isErasableID})
}

func isErasableID(id string) bool {
	_, isEvent := stream.ParseEventID(id)
	return isEvent || cli.MessageIDs.Valid(id)
}

// readErased fills p from the arguments, and describes what they select.
func readErased(cmd *cobra.Command, args []string, p *sealanev1.Erase) (what string, err error) {
	if cmd.Flags().Changed("attribute") {
		if len(args) > 0 {
			return "", cli.Usagef("attribute covers all streams of the namespace, and excludes a stream or IDs")
		}
		return "with " + p.Attribute, nil
	}
	for _, arg := range args {
		if _, isEvent := stream.ParseEventID(arg); isEvent {
			p.EventIds = append(p.EventIds, arg)
		} else if strings.HasPrefix(arg, "msg_") {
			p.MessageIds = append(p.MessageIds, arg)
		}
	}
	if ids := len(p.EventIds) + len(p.MessageIds); ids > 0 && ids == len(args) {
		return "of " + cli.Count(ids, "ID"), nil
	}
	if cmd.Flags().Changed(cli.IDsFrom) {
		return "", cli.Usagef("%s goes only with event and message IDs, not with a stream", cli.IDsFrom)
	}
	if err := cli.Args("STREAM", "ENTRY_ID")(cmd, args); err != nil {
		return "", err
	}
	p.Stream = args[0]
	p.EntryId = args[1]
	p.EventIds = nil
	p.MessageIds = nil
	return "of entry " + p.EntryId + " of stream " + p.Stream + " and its messages", nil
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

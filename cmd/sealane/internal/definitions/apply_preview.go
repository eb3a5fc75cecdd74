package definitions

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/text/unicode/norm"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/shorter"
)

// preview prints what applying definitions would change. It sends all in one call, since one may refer to another.
func (f *applyFlags) preview(a *cli.App, cmd *cobra.Command, all []proto.Message) error {
	if len(all) > input.MaxEntries {
		return cli.Usagef("the files hold %d definitions, and the limit of a dry run is %d", len(all), input.MaxEntries)
	}
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		resp, err := c.Definitions().PreviewApply(ctx, f.previewRequest(cmd, all))
		if err != nil {
			return previewError(err, all)
		}
		if err := printPreview(a, resp); err != nil {
			return err
		}
		if f.exitCode && !resp.GetUnchanged() {
			return cli.ErrChanges
		}
		return nil
	})
}

// confirmRemovals asks for confirmation if applying the definitions would make Sealane remove stored data sooner. A
// script is not asked, and gets the same warnings with the result.
func (f *applyFlags) confirmRemovals(a *cli.App, cmd *cobra.Command, all []proto.Message) error {
	if f.yes || !a.CanAsk() {
		return nil
	}
	var found int
	for some := range slices.Chunk(all, input.MaxEntries) {
		err := a.Call(cmd, func(ctx context.Context, c *client.Client) error {
			resp, err := c.Definitions().PreviewApply(ctx, f.previewRequest(cmd, some))
			for _, d := range resp.GetDefinitions() {
				removals := slices.DeleteFunc(d.GetWarnings(), func(w string) bool { return !shorter.IsWarning(w) })
				a.PrintWarnings(strings.TrimSpace(d.GetKind()+" "+d.GetName()), removals)
				found += len(removals)
			}
			return err
		})
		if e, ok := client.AsError(err); ok && len(all) == 1 && e.Metadata["definition"] != "" {
			return previewError(err, all) // the apply would be refused too, so there is nothing to ask
		}
		if err != nil {
			// The apply may succeed where the dry run has failed, or get as far as the definition that is refused.
			a.Warnf("the dry run failed, so it is not known whether this removes anything: %v", err)
			found++
		}
	}
	return a.Confirm(found == 0, "What is removed cannot be brought back. Apply it?")
}

const (
	applyBatch = 250 // definitions for one call of findUnchanged; they must fit into a request
	minBatch   = 10  // for fewer definitions, that further call is unlikely to pay
)

// findUnchanged returns the responses for those definitions whose apply calls can be left out. It finds none if the dry
// run fails. The calls then apply what they can, and report the error.
func (f *applyFlags) findUnchanged(
	a *cli.App, cmd *cobra.Command, c *client.Client, batch []proto.Message,
) map[proto.Message]*sealanev1.DefinitionPreview {
	ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
	defer cancel()
	req := f.previewRequest(cmd, batch)
	req.FindUnchanged = true
	resp, err := c.Definitions().PreviewApply(ctx, req)
	if err != nil || len(resp.GetDefinitions()) != len(batch) {
		return nil
	}
	known := map[proto.Message]*sealanev1.DefinitionPreview{}
	for i, d := range resp.GetDefinitions() {
		known[batch[i]] = d
	}
	return known
}

// printResponse prints the response for a definition that findUnchanged has found.
func printResponse(a *cli.App, resp *sealanev1.DefinitionPreview) error {
	switch {
	case resp.GetApplyStream() != nil:
		return printApplied(a, "stream", resp.GetApplyStream())
	case resp.GetApplySubscription() != nil:
		return printApplied(a, "subscription", resp.GetApplySubscription())
	}
	return printChanged(a, resp.GetApplyDestination())
}

func (f *applyFlags) previewRequest(cmd *cobra.Command, all []proto.Message) *sealanev1.PreviewApplyRequest {
	req := &sealanev1.PreviewApplyRequest{}
	for _, d := range all {
		req.Definitions = append(req.Definitions, f.request(cmd, d))
	}
	return req
}

// previewError names the definition that a dry run has refused, as an apply would.
func previewError(err error, all []proto.Message) error {
	e, ok := client.AsError(err)
	if !ok {
		return err
	}
	i, errIndex := strconv.ParseUint(e.Metadata["definition"], 10, 16)
	if errIndex != nil || int(i) >= len(all) {
		return err
	}
	delete(e.Metadata, "definition")
	return &cli.AboutError{What: titleOf(all[i]), Err: e}
}

func printPreview(a *cli.App, resp *sealanev1.PreviewApplyResponse) error {
	if a.JSON() {
		return a.PrintJSON(resp)
	}
	var created, changed, unchanged int
	for _, d := range resp.GetDefinitions() {
		title := strings.TrimSpace(d.GetKind() + " " + d.GetName())
		switch {
		case d.GetUnchanged():
			unchanged++
			fmt.Fprintf(a.Out, "%s: version %d unchanged\n", title, d.GetCurrentVersion())
		case d.GetCurrentVersion() == 0:
			created++
			fmt.Fprintf(a.Out, "%s: would be created\n", title)
		default:
			changed++
			fmt.Fprintf(a.Out, "%s: version %d would change\n", title, d.GetCurrentVersion())
		}
		printFields(a.Out, d)
		a.PrintWarnings(title, d.GetWarnings())
	}
	_, err := fmt.Fprintf(a.Out, "dry run: %d to create, %d to change, %d unchanged\n", created, changed, unchanged)
	return err
}

func printFields(w io.Writer, d *sealanev1.DefinitionPreview) {
	line := func(mark string, f *sealanev1.FieldChange, value string) {
		fmt.Fprintf(w, "  %s %s\n", mark, cli.Printable(f.GetField()+": "+value))
	}
	for _, f := range d.GetChanges() {
		after := f.GetAfter()
		if f.GetOmitted() {
			after += " (default)"
		}
		switch {
		case f.GetOmitted() && d.GetCurrentVersion() == 0: // dozens of defaults would bury what the file says
		case f.GetAfter() == "":
			line("-", f, f.GetBefore())
		case f.GetBefore() == "":
			line("+", f, after)
		case f.GetBefore() != after && appearance(f.GetBefore()) == appearance(after):
			line("~", f, fmt.Sprintf("%+q -> %+q", f.GetBefore(), after))
		default:
			line("~", f, f.GetBefore()+" -> "+after)
		}
	}
	for _, f := range d.GetKept() {
		line("=", f, f.GetAfter()+" (not given, and kept)")
	}
}

// appearance removes the differences that a reader cannot see in a terminal: the kind and amount of white space,
// invisible characters, and the encoding of accents.
func appearance(text string) string {
	visible := strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, text)
	return strings.Join(strings.Fields(norm.NFC.String(visible)), " ")
}

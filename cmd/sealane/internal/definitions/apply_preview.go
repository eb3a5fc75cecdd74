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
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/phrase/warning"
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

// removalWarnings returns the warnings of a dry run that say what it removes sooner.
func removalWarnings(d *sealanev1.DefinitionPreview) []string {
	if len(d.GetCodedWarnings()) == 0 {
		return slices.DeleteFunc(d.GetWarnings(), func(w string) bool { return !frozen.IsShortened(w) })
	}
	texts, _ := warning.List(d.GetCodedWarnings()).With(warning.RemovesSooner).Split()
	return texts
}

// confirmRemovals asks for confirmation if applying the definitions would make Sealane remove stored data sooner.
func (f *applyFlags) confirmRemovals(a *cli.App, cmd *cobra.Command, all []proto.Message) error {
	if f.yes {
		return nil
	}
	var found int
	// check prints the warnings of a dry run. One refused definition fails the whole dry run, and would hide what the
	// others remove, so check then tries both halves. The apply reports that refusal.
	var check func(c *client.Client, some []proto.Message) error
	check = func(c *client.Client, some []proto.Message) error {
		resp, err := a.Invoke(cmd.Context(), c.Definitions().PreviewApply, f.previewRequest(cmd, some))
		for _, d := range resp.GetDefinitions() {
			removals := removalWarnings(d)
			a.PrintWarnings(strings.TrimSpace(d.GetKind()+" "+d.GetName()), removals)
			found += len(removals)
		}
		e, ok := client.AsError(err)
		refused := ok && e.Metadata["definition"] != "" && !transient(e.Code)
		switch {
		case err == nil, refused && len(some) == 1:
			return nil
		case len(some) == 1, ok && transient(e.Code):
			return &cli.AboutError{What: titleOf(some[0]), Err: err}
		}
		if err := check(c, some[:len(some)/2]); err != nil {
			return err
		}
		return check(c, some[len(some)/2:])
	}
	err := a.Call(cmd, func(_ context.Context, c *client.Client) error {
		for batch := range slices.Chunk(all, applyBatch) {
			if err := check(c, batch); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.Confirm(found == 0, "What is removed cannot be brought back. Apply it?")
}

func transient(code codes.Code) bool {
	return code == codes.Unavailable || code == codes.DeadlineExceeded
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
	req := f.previewRequest(cmd, batch)
	req.FindUnchanged = true
	resp, err := a.Invoke(cmd.Context(), c.Definitions().PreviewApply, req)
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

package definitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// changeFlags are the options that apply and update share.
type changeFlags struct {
	ifVersion    uint32
	repin, force bool
}

func (f *changeFlags) register(c *cobra.Command) {
	c.Flags().Uint32Var(&f.ifVersion, "if-version", 0,
		"only if this is the newest version; given as 0: only if the destination does not exist")
	c.Flags().BoolVar(&f.repin, "repin", false, "also move the waiting messages to the new version")
	c.Flags().BoolVar(&f.force, "force", false,
		"apply it even if unrelayed entries or dead letters are lost, or a replaced signing secret signs again")
}

// changed is the response to an apply or an update.
type changed interface {
	Applied
	GetRetrySpan() *durationpb.Duration
	GetRepin() *sealanev1.Operation
}

func printChanged(a *cli.App, resp changed) error {
	var notes []string
	if span := resp.GetRetrySpan(); span != nil {
		notes = append(notes, "retries last "+input.About(span.AsDuration()))
	}
	if op := resp.GetRepin(); op != nil {
		notes = append(notes, fmt.Sprintf("the repin is %s; `sealane operation get %s` shows what it moved",
			op.GetState(), op.GetOperationId()))
	}
	return printApplied(a, "destination", resp, notes...)
}

const updateHelp = `Changes the named fields of a destination and keeps all others, also against a change at the same moment.

  sealane destination update billing http.url=https://billing.example.com/v2 labels.plan=gold
  sealane destination update billing 'subscribe.event_types=[invoice.*, user.created]'
  sealane destination update billing --remove subscribe

A text is taken as it stands. A list or a mapping is written as in a file, and replaces the whole field.`

func destinationUpdate(a *cli.App) *cobra.Command {
	var flags applyFlags
	var remove []string
	c := &cobra.Command{
		Use:     "update NAME [FIELD=VALUE]... [--remove FIELD]",
		Aliases: []string{"patch"},
		Short:   "Change some fields of a destination",
		Long:    updateHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args)+len(remove) == 1 {
				return cli.Usagef("update needs a NAME, and FIELD=VALUE or --remove FIELD")
			}
			req := &sealanev1.UpdateDestinationRequest{Name: args[0], Destination: &sealanev1.Destination{}}
			paths, err := updateOf(req.Destination, args[1:], remove)
			if err != nil {
				return err
			}
			for _, p := range paths {
				req.UpdateMask = append(req.UpdateMask, p.String())
			}
			req.IfVersion = cli.IfGiven(cmd, "if-version", &flags.ifVersion)
			req.Repin = flags.repin
			req.Force = flags.force
			return flags.run(a, cmd, []proto.Message{req})
		},
	}
	flags.register(c)
	flags.registerDryRun(c)
	c.Flags().StringSliceVar(&remove, "remove", nil,
		"a field to remove or return to its default, such as subscribe or labels.plan; may be repeated")
	return a.ReasonFlag(c)
}

const streamUpdateHelp = `Changes the named fields of a stream, and keeps all others. It reads the
definition and applies it again, so it may undo a change that somebody makes at the same moment.

  sealane stream update orders retention_max_age=90d`

// StreamUpdate builds the command that changes some fields of a stream.
func StreamUpdate(a *cli.App) *cobra.Command {
	var flags applyFlags
	var remove []string
	run := func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || len(args)+len(remove) == 1 {
			return cli.Usagef("update needs a NAME, and FIELD=VALUE or --remove FIELD")
		}
		given := &sealanev1.Stream{}
		paths, err := updateOf(given, args[1:], remove)
		if err != nil {
			return err
		}
		var stream *sealanev1.Stream
		err = a.Call(cmd, func(ctx context.Context, c *client.Client) error {
			resp, err := c.Streams().GetStream(ctx, &sealanev1.GetStreamRequest{Name: args[0]})
			stream = resp.GetStream()
			return err
		})
		if err != nil {
			return err
		}
		for _, p := range paths {
			p.Copy(stream.ProtoReflect(), given.ProtoReflect())
			stream.SetByDefault = slices.DeleteFunc(stream.SetByDefault, func(f string) bool { return f == p.String() })
		}
		return flags.run(a, cmd, []proto.Message{stream})
	}
	c := &cobra.Command{
		Use: "update NAME [FIELD=VALUE]... [--remove FIELD]", Short: "Change some fields of a stream",
		Long: streamUpdateHelp, RunE: run,
	}
	c.Flags().BoolVar(&flags.force, "force", false, forceStreamUsage)
	c.Flags().StringSliceVar(&remove, "remove", nil, "a field to return to its default; may be repeated")
	flags.registerDryRun(c)
	return a.ReasonFlag(c)
}

// freeText has the fields that may be assigned an empty text. For others, an unset shell variable could lift a filter.
var freeText = []string{"description", "labels"}

// updateOf sets the assigned values in a definition, and returns the fields that are assigned or removed.
func updateOf(d proto.Message, assignments, remove []string) (paths []input.Path, _ error) {
	m := d.ProtoReflect()
	for i, text := range slices.Concat(assignments, remove) {
		field, value, assigns := strings.Cut(text, "=")
		p, err := input.ParsePath(m.Descriptor(), field)
		switch {
		case err != nil:
		case i >= len(assignments) && assigns:
			err = fmt.Errorf("remove takes a field without a value, such as %s", p)
		case i < len(assignments) && !assigns:
			err = fmt.Errorf("%s has no value, want FIELD=VALUE", conceal.Key(p.String()))
		case assigns && strings.TrimSpace(value) == "" && !slices.Contains(freeText, p.Parts()[0]):
			err = fmt.Errorf("%s is empty: give a value, or remove the field with --remove", conceal.Key(p.String()))
		case assigns:
			err = assign(m, p, value)
		}
		if err != nil {
			return nil, &cli.UsageError{Err: err, Try: "`sealane " + nounOf(d) + " get NAME` shows the fields"}
		}
		paths = append(paths, p)
	}
	return paths, nil
}

// assign parses value as a definition file would at the path p, and sets it in m.
func assign(m protoreflect.Message, p input.Path, value string) (err error) {
	n := yamlText(value)
	if fd := p.Field(); fd.Cardinality() == protoreflect.Repeated || fd.Message() != nil {
		if n, err = input.Document(strings.NewReader(value), cli.MaxFileItems); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	for _, name := range slices.Backward(p.Parts()) {
		n = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{yamlText(name), n}}
	}
	one := m.New()
	if err := input.Message(n, one.Interface(), input.IsOutputOnly); err != nil {
		if bad, ok := errors.AsType[*input.FieldError](err); ok {
			return bad // without the number of its line, which means nothing for an argument
		}
		return err
	}
	p.Copy(m, one)
	return nil
}

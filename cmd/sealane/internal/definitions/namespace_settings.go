package definitions

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

// noLimit is the word for an unlimited quota, in flags and in output.
const noLimit = "none"

// settingsFlags are the description, labels and quota of a namespace, as create and update take them.
type settingsFlags struct {
	description    string
	labels, limits []string
}

func quotaFields() (fields []protoreflect.FieldDescriptor, names []string) {
	all := (*sealanev1.Quota)(nil).ProtoReflect().Descriptor().Fields()
	for i := range all.Len() {
		fields = append(fields, all.Get(i))
		names = append(names, string(all.Get(i).Name()))
	}
	return fields, names
}

func (s *settingsFlags) register(c *cobra.Command) {
	_, names := quotaFields()
	c.Flags().StringVar(&s.description, "description", "", "what the namespace is for")
	c.Flags().StringArrayVar(&s.labels, "label", nil, "a label, as KEY=VALUE; may be repeated")
	c.Flags().StringArrayVar(&s.limits, "quota", nil,
		"a limit, as NAME=NUMBER or NAME="+noLimit+"; may be repeated. The names are "+strings.Join(names, ", "))
}

// read parses the flags. It also returns the update mask paths of the quota limits that were named.
func (s *settingsFlags) read() (change *sealanev1.NamespaceChange, paths []string, err error) {
	change = &sealanev1.NamespaceChange{Description: s.description}
	if change.Labels, err = cli.PairsFlag("label", s.labels); err != nil || len(s.limits) == 0 {
		return change, nil, err
	}
	change.Quota = &sealanev1.Quota{}
	fields, names := quotaFields()
	for _, pair := range s.limits {
		name, text, ok := strings.Cut(pair, "=")
		i := slices.Index(names, input.Word(name, names...))
		if !ok || i < 0 {
			return nil, nil, cli.Usagef("quota is %q, want NAME=NUMBER with one of the names %s", pair,
				strings.Join(names, ", "))
		}
		if slices.Contains(paths, "quota."+names[i]) {
			return nil, nil, cli.Usagef("quota names %s twice", names[i])
		}
		paths = append(paths, "quota."+names[i])
		if input.Word(text, noLimit) == noLimit {
			continue // a path without a value removes the limit
		}
		limit, err := input.Scalar(fields[i], text)
		if err != nil {
			return nil, nil, cli.Usagef("quota %s %w", names[i], err)
		}
		change.Quota.ProtoReflect().Set(fields[i], limit)
	}
	return change, paths, nil
}

const namespaceUpdateHelp = `Changes what the flags name, and leaves the rest. The labels that are given replace all labels.

  sealane namespace update acme --quota destinations=50 --quota messages_per_second=none`

func namespaceUpdate(a *cli.App) *cobra.Command {
	var settings settingsFlags
	var reason string
	var noLabels bool
	c := &cobra.Command{
		Use: "update NAME", Short: "Change the description, labels or quota of a namespace", Long: namespaceUpdateHelp,
		Args: cli.Args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			change, paths, err := settings.read()
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("description") {
				paths = append(paths, "description")
			}
			if noLabels || len(settings.labels) > 0 {
				paths = append(paths, "labels")
			}
			change.Reason = reason
			switch {
			case noLabels && len(settings.labels) > 0:
				return cli.Usagef("no-labels cannot be given together with --label")
			case len(paths) == 0:
				return cli.Usagef("there is nothing to change: give --description, --label, --no-labels or --quota")
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				// This read is only needed for a warning. If it fails, the update below reports the problem.
				before, _ := c.Access().GetNamespace(ctx, &sealanev1.GetNamespaceRequest{Name: args[0]})
				resp, err := c.Access().UpdateNamespace(ctx,
					&sealanev1.UpdateNamespaceRequest{
						Name:       args[0],
						Change:     change,
						UpdateMask: &fieldmaskpb.FieldMask{Paths: paths},
					})
				if err == nil {
					warnOfRemovedLabels(a, before.GetNamespace().GetLabels(), resp.GetNamespace().GetLabels())
				}
				return a.Print(resp.GetNamespace(), err, func() error { return printNamespace(a, resp.GetNamespace()) })
			})
		},
	}
	settings.register(c)
	c.Flags().BoolVar(&noLabels, "no-labels", false, "remove all labels")
	c.Flags().StringVar(&reason, "reason", "", "reason to record in the audit trail")
	return c
}

// warnOfRemovedLabels prints the labels that an update has dropped, because a namespace has no earlier versions.
func warnOfRemovedLabels(a *cli.App, before, after map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if _, kept := after[key]; !kept {
			a.Warnf("the label %s=%s is removed", key, before[key])
		}
	}
}

func namespaceGet(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get NAME", Short: "Show a namespace with its quota and use", Args: cli.Args("NAME"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Access().GetNamespace(ctx, &sealanev1.GetNamespaceRequest{Name: args[0]})
			return a.Print(resp.GetNamespace(), err, func() error { return printNamespace(a, resp.GetNamespace()) })
		}),
	}
}

func printNamespace(a *cli.App, n *sealanev1.Namespace) error {
	t := &cli.Table{}
	t.Add("namespace", n.GetName())
	t.Add("state", namespaceState(n))
	if n.GetDescription() != "" {
		t.Add("description", n.GetDescription())
	}
	for i, key := range slices.Sorted(maps.Keys(n.GetLabels())) {
		t.Add(cli.FirstLabel(i, "labels"), key+"="+n.GetLabels()[key])
	}
	audit := func(what string, r *sealanev1.AuditRecord) {
		if r != nil {
			t.Add(what, cli.Time(r.GetAt())+cli.By(r.GetActor())+cli.Prefixed(": ", r.GetReason()))
		}
	}
	audit("created", n.GetCreated())
	audit("updated", n.GetUpdated())
	audit("revoked", n.GetRevoked())
	audit("reopened", n.GetReopened())
	audit("paused", n.GetPaused())
	audit("deleted", n.GetSuspended())
	t.Print(a.Out)
	printQuota(a.Out, n)
	return nil
}

func namespaceState(n *sealanev1.Namespace) string {
	switch {
	case n.GetDeletionId() != "":
		return "being deleted by operation " + n.GetDeletionId()
	case n.GetSuspended() != nil && n.GetDeleteAt().AsTime().Before(time.Now()):
		// The grace period counts only the time in which the cluster runs, so it can last beyond this date.
		return "deleted; can still be restored"
	case n.GetSuspended() != nil:
		return "deleted; can be restored until " + cli.Time(n.GetDeleteAt())
	case !n.GetActive():
		return "revoked"
	case n.GetPaused() != nil:
		return "paused"
	}
	return "active"
}

// printQuota prints each quota limit, and its current use if that is known. The messages for quota and use have the
// same field names.
func printQuota(w io.Writer, n *sealanev1.Namespace) {
	t := cli.NewTable("QUOTA", "LIMIT", "USE")
	fields, names := quotaFields()
	quota, use := n.GetQuota().ProtoReflect(), n.GetUse().ProtoReflect()
	number := func(m protoreflect.Message, f protoreflect.FieldDescriptor) string {
		if f.HasPresence() && !m.Has(f) {
			return ""
		}
		return m.Get(f).String()
	}
	for i, f := range fields {
		used := number(use, use.Descriptor().Fields().ByName(f.Name()))
		t.Add(names[i], cmp.Or(number(quota, f), noLimit), cmp.Or(used, "-"))
	}
	if !use.IsValid() {
		t.Omit("USE")
	}
	fmt.Fprintln(w)
	t.Print(w)
}

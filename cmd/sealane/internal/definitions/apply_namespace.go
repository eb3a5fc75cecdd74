package definitions

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// namespaceOf returns the namespace that a definition's file names, or "".
func namespaceOf(d proto.Message) string {
	if d, ok := d.(interface{ GetNamespace() string }); ok {
		return d.GetNamespace()
	}
	return ""
}

func setNamespace(d definition, namespace string) {
	m := d.ProtoReflect()
	m.Set(m.Descriptor().Fields().ByName("namespace"), protoreflect.ValueOfString(namespace))
}

// checkNamespaces reports definitions whose files name another namespace than the command acts in. The node ignores
// that field, so a customer's file would replace the caller's own definition of the same name.
func (f *applyFlags) checkNamespaces(a *cli.App, cmd *cobra.Command, all []proto.Message) error {
	if !slices.ContainsFunc(all, func(d proto.Message) bool { return namespaceOf(d) != "" }) {
		return nil
	}
	var actual string
	err := a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		caller, err := c.Query().GetCaller(ctx, &sealanev1.GetCallerRequest{})
		actual = caller.GetNamespace()
		return err
	})
	if err != nil {
		if !f.refuseOtherNamespaces {
			return nil // a failed call for a warning must not stop the apply
		}
		return err
	}
	for _, d := range all {
		given := namespaceOf(d)
		if given == "" || given == actual {
			continue
		}
		mismatch := fmt.Errorf("%s: namespace is %.80q in the file, but the command acts in %q",
			titleOf(d), given, actual)
		if f.refuseOtherNamespaces {
			const try = "nothing was applied; choose the namespace with --namespace, or remove the field"
			return &cli.UsageError{Err: mismatch, Try: try}
		}
		a.Warnf("%v; only --namespace chooses another", mismatch)
	}
	return nil
}

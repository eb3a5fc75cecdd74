package definitions

import (
	"context"
	"fmt"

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

// namesOwner reports whether a field says whose definition it is. Nodes fill these in, and files keep them.
func namesOwner(fd protoreflect.FieldDescriptor) bool {
	return fd.Name() == "namespace" || fd.Name() == "namespace_creation_id"
}

// keyOf identifies a definition among those of all namespaces.
func keyOf(d proto.Message) string { return namespaceOf(d) + "/" + titleOf(d) }

// clientFor returns a client for the namespace of a definition. A node of release 0.14 goes only by the client's.
func clientFor(c *client.Client, d proto.Message) *client.Client {
	if name := namespaceOf(d); name != "" {
		return c.In(name)
	}
	return c
}

// checkNamespaces refuses files that name a namespace which the command cannot act in, before anything is applied.
func checkNamespaces(a *cli.App, cmd *cobra.Command, all []proto.Message) error {
	checked := map[string]bool{"": true}
	for _, d := range all {
		given := namespaceOf(d)
		if checked[given] {
			continue
		}
		checked[given] = true
		err := a.Call(cmd, func(ctx context.Context, c *client.Client) error {
			if a.UsesOwnNamespace(cmd) {
				c = c.In(given)
			}
			caller, err := c.Query().GetCaller(ctx, &sealanev1.GetCallerRequest{})
			if err != nil || caller.GetNamespace() == given {
				return err
			}
			return &cli.UsageError{
				Err: fmt.Errorf("the command acts in %q", caller.GetNamespace()),
				Try: "nothing was applied; to copy the definition to another namespace, remove its field namespace",
			}
		})
		if err != nil {
			return &cli.AboutError{What: fmt.Sprintf("%s of the namespace %.80q", titleOf(d), given), Err: err}
		}
	}
	return nil
}

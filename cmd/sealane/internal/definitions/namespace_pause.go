package definitions

import (
	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// namespaceOperation builds a command that runs an operation on the namespace in its argument, and waits for it.
func namespaceOperation(
	a *cli.App, verb, short, long string, build func(name string) *sealanev1.CreateOperationRequest,
) *cobra.Command {
	return operations.WaitByDefault(operations.NewCommand(a, verb+" NAME", short, long, []string{"NAME"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			return build(args[0]), nil
		}))
}

func namespacePause(a *cli.App) *cobra.Command {
	const long = `Stops all deliveries, test events and reads of subscriptions in a namespace, until
"namespace resume". Its own keys and portal links cannot lift the pause. Messages are still accepted, and wait.
Only an expire_at or a lifetime that you have written ends that wait.`
	return namespaceOperation(a, "pause", "Stop the sending of a namespace", long,
		func(name string) *sealanev1.CreateOperationRequest {
			return operations.Request(&sealanev1.PauseNamespace{Namespace: name})
		})
}

func namespaceResume(a *cli.App) *cobra.Command {
	const long = `Lifts the pause of a namespace. Destinations that were paused by themselves stay paused.`
	var force bool
	c := namespaceOperation(a, "resume", "Let a paused namespace send again", long,
		func(name string) *sealanev1.CreateOperationRequest {
			return operations.Request(&sealanev1.ResumeNamespace{Namespace: name, Force: force})
		})
	c.Flags().BoolVar(&force, "force", false, operations.ForceResumeUsage)
	return c
}

func namespaceRestore(a *cli.App) *cobra.Command {
	const long = `Takes back a deletion during the platform's deletion_grace. The same keys, links and secrets work
again, and waiting messages are sent.`
	var force bool
	c := namespaceOperation(a, "restore", "Bring a deleted namespace back", long,
		func(name string) *sealanev1.CreateOperationRequest {
			return operations.Request(&sealanev1.RestoreNamespace{Namespace: name, Force: force})
		})
	c.Flags().BoolVar(&force, "force", false, operations.ForceResumeUsage)
	return c
}

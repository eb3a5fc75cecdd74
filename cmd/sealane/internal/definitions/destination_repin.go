package definitions

import (
	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

const repinHelp = `A message keeps the destination version that was current when it was accepted. After a correction, such as
of a wrong URL, this moves pending messages to another version. Messages that are in flight or UNCERTAIN
are not moved. To move dead letters, replay them with --version latest.`

func destinationRepin(a *cli.App) *cobra.Command {
	var p sealanev1.RepinMessages
	c := operations.NewCommand(a, "repin NAME", "Move pending messages to another version of their destination",
		repinHelp, []string{"NAME"},
		func(_ *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error) {
			p.Destination = args[0]
			return operations.Request(&p), nil
		})
	f := c.Flags()
	f.StringVar(&p.Version, "version", "latest", "the version to move to: latest or a number")
	f.Uint32Var(&p.FromVersion, "from-version", 0, "only messages pinned to this version; 0: any other")
	f.Uint32Var(&p.RatePerSecond, "rate", 0, "messages per second across all shards, up to 100000; 0 means 1000")
	f.BoolVar(&p.DryRun, "dry-run", false, "count, show a sample, and change nothing")
	return c
}

// Package streams holds the stream and subscription commands, which define, publish to and consume streams.
package streams

import (
	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{streamCommand(a), subscriptionCommand(a)}
}

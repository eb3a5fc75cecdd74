// Package messages holds the commands that submit and inspect messages: message, trace, deadletter, uncertain
// and outbox.
package messages

import (
	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		messageCommand(a), traceCommand(a), deadLetterCommand(a), uncertainCommand(a), outboxCommand(a),
	}
}

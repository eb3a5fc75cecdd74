package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// DeletionDryRun gives a delete command the flag --dry-run, which runs preview in its place, and returns the command.
func DeletionDryRun(c *cobra.Command, preview func(cmd *cobra.Command, args []string) error) *cobra.Command {
	dryRun := c.Flags().Bool("dry-run", false, "show what would be deleted, and change nothing")
	deleteNow := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *dryRun {
			return preview(cmd, args)
		}
		return deleteNow(cmd, args)
	}
	return c
}

// PreviewDeletion prints an object as the command show does, with the connection flags of cmd, and then the effect that
// its deletion would have.
func (a *App) PreviewDeletion(cmd, show *cobra.Command, args []string, effect string) error {
	if err := show.RunE(cmd, args); err != nil {
		return err
	}
	if a.JSON() {
		return nil
	}
	_, err := fmt.Fprintf(a.Out, "\n%s Nothing was changed.\nThe command also takes whatever is added until it runs.\n",
		a.Advice(effect))
	return err
}

// defaultReasonOfDryRun gives --reason a default in a dry run, because the API requires a reason for every operation.
func defaultReasonOfDryRun(cmd *cobra.Command) error {
	dryRun, _ := cmd.Flags().GetBool("dry-run") // false for a command without that flag
	reason := cmd.Flags().Lookup("reason")
	if !dryRun || reason == nil || reason.Changed {
		return nil
	}
	return reason.Value.Set("dry run")
}

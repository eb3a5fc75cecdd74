package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// WarnOfUnknownDestination explains a list that is empty because of a mistyped --destination. The API does not refuse
// such a filter, since messages outlive their destination.
func (a *App) WarnOfUnknownDestination(ctx context.Context, c *client.Client, cmd *cobra.Command, rows int) {
	name := cmd.Flag("destination").Value.String()
	if rows == 0 && name != "" && UnknownDestination(ctx, c, name) != nil {
		a.Warnf("there is no destination %q; `sealane destination list` shows the names", name)
	}
}

// UnknownDestination returns the node's NOT_FOUND error if no destination has the name. It returns nil if the
// destination exists or the lookup fails.
func UnknownDestination(ctx context.Context, c *client.Client, name string) error {
	if strings.Contains(name, ":") { // stream:group names a consumer group's lane, which has no destination to look up
		return nil
	}
	_, err := c.Destinations().GetDestination(ctx, &sealanev1.GetDestinationRequest{Name: name})
	if e, ok := client.AsError(err); ok && e.Code == codes.NotFound {
		return err
	}
	return nil
}

package definitions

import (
	"context"
	"testing"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestEachDefinitionHasItsOwnTimeout(t *testing.T) {
	a, cmd := &cli.App{Addr: "127.0.0.1:9", Timeout: time.Millisecond}, &cobra.Command{}
	cmd.SetContext(t.Context())
	deadlines := map[time.Time]bool{}
	err := applyEach(a, cmd, make([]*sealanev1.Stream, 3), func(ctx context.Context, _ *client.Client,
		_ *sealanev1.Stream) error {
		<-ctx.Done()
		deadline, _ := ctx.Deadline()
		deadlines[deadline] = true
		return nil
	})
	if err != nil || len(deadlines) != 3 {
		t.Error(deadlines, err)
	}
}

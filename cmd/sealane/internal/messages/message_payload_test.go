package messages

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestRemovedPayloadIsExplained(t *testing.T) {
	m := &sealanev1.Message{
		Id: "msg_1", Destination: "billing", State: sealanev1.GenerationState_DELIVERED, PayloadSize: 7,
		PayloadRemovedAt: timestamppb.New(time.Unix(1000, 0)),
	}
	var out strings.Builder
	(&historyPrinter{app: &cli.App{}, w: &out, m: m}).printHistory()
	if !strings.Contains(out.String(), "by payload_retention, so the message cannot be replayed") {
		t.Errorf("message get prints:\n%s", &out)
	}

	path := filepath.Join(t.TempDir(), "payload")
	err := writePayload(&cli.App{Out: &out}, path, m)
	if err == nil || !strings.Contains(err.Error(), "payload_retention of billing") {
		t.Errorf("--payload-to: %v", err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("an empty file stands in for the payload")
	}
}

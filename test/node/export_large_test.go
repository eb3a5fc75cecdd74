package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestExportThatNoStreamCanHold(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startCluster(t, 1, func(cfg *server.Config) { cfg.MaxPayloadBytes = record.MaxPayloadBytes }).through()
		s.put("streams/failures", `{}`)
		s.put("subscriptions/triage", `{"stream": "failures"}`)
		s.put("destinations/failing", fmt.Sprintf(`{"http": {"url": %q}, "retry": {"max_attempts": 1},
			"dead_letter": {"export": {"stream": "failures"}}}`, newReceiver(t).URL+"/refuse"))
		payload := strings.Repeat("x", record.MaxPayloadBytes)
		id := rest(s, &sealanev1.SubmitResponse{}, "POST destinations/failing/messages", payload).MessageId

		var exported struct {
			MessageID string `json:"message_id"`
			Size      int    `json:"payload_size"`
			Omitted   bool   `json:"payload_omitted"`
		}
		t.Must(json.Unmarshal(s.take("triage", 1)[0].GetPayload(), &exported))
		s.equal("the message", exported.MessageID, id)
		s.equal("the payload's size", exported.Size, len(payload))
		s.equal("whether the payload is omitted", exported.Omitted, true)

		var export *sealanev1.DeadLetterExport
		s.until("the export is settled", func() bool {
			export = rest(s, &sealanev1.GetDeadLetterResponse{}, "GET deadLetters/"+id, "").GetDeadLetter().GetExport()
			return export.GetState() == sealanev1.ExportState_PUBLISHED
		})
		s.contains("the evidence", export.GetLastOutcome().GetEvidence().GetDetail(), "without its payload")
	})
}

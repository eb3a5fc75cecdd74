package audit

import (
	"context"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (a *auditor) addExport(m *sealanev1.Message, g *sealanev1.Generation) {
	if g.State == sealanev1.GenerationState_DEAD_LETTERED && slices.Contains(a.Exporters, m.Destination) {
		a.exports = append(a.exports, &sealanev1.GetDeadLetterRequest{
			MessageId: m.Id, Generation: g.Number, Consistency: sealanev1.Consistency_linearizable,
		})
	}
}

// checkExports requires that each dead letter of the Exporters has arrived, under one ID and with the same bytes each
// time, and that each of its requests was admitted.
func (a *auditor) checkExports(ctx context.Context) error {
	r := a.report
	for turn, request := range a.exports {
		response, err := ask(ctx, a, turn, request, sealanev1.QueryServiceClient.GetDeadLetter)
		if err != nil {
			return err
		}
		x := response.GetDeadLetter().GetExport()
		id := webhookID("exp_"+strings.TrimPrefix(request.MessageId, "msg_"), request.Generation)
		seen := a.take(id)
		if x.GetState() != sealanev1.ExportState_PUBLISHED || x.GetExportId() != id || !slices.ContainsFunc(seen, took) {
			r.lost("%s: was to be exported; the receiver saw %d requests, and the ledger has %v", id, len(seen), x)
			continue
		}
		r.Exports++
		for _, q := range seen {
			if q.Payload != seen[0].Payload {
				r.wrong("%s: was exported with other bytes than before", q.name())
			}
			if q.Attempt > x.Attempts {
				r.unadmitted("%s: the export has only %d attempts", q.name(), x.Attempts)
			}
		}
		for _, at := range x.KeptAttempts {
			a.checkOutcome(id, at, seen)
			r.noteRecovery(id, at)
		}
	}
	return nil
}

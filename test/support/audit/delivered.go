package audit

import (
	"crypto/sha256"
	"net/http"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// Delivered is the audit of a cluster whose only messages are those of a testapi.Load. It waits until each of them is
// delivered, and fails the test unless the ledger agrees with the load and the receiver.
func Delivered(t testing.TB, api testapi.Caller, sent []testapi.Sent, receiver *testreceiver.Receiver) {
	t.Helper()
	var record Record
	for _, s := range sent {
		api.AwaitState(s.MessageID, sealanev1.GenerationState_DELIVERED)
		record.Submitted = append(record.Submitted, Submitted{
			Key: s.Key, Destination: s.Destination, MessageID: s.MessageID, Position: s.Position,
			Payload: sha256.Sum256([]byte(s.Key)), Began: s.Began, Ended: s.Ended, Verdict: WasAccepted,
		})
	}
	for _, q := range receiver.Requests() {
		record.Requests = append(record.Requests, RequestOf(q))
	}
	report, err := Run(t.Context(), record, api.Query())
	if err != nil {
		t.Fatal(err)
	}
	if report.Failed() {
		t.Errorf("the audit fails:\n%s", report)
	}
}

// RequestOf converts an entry of a receiver's record.
func RequestOf(q testreceiver.Request) Request {
	request := Request{
		ID: q.ID, Generation: uint32(q.Generation), Attempt: uint32(q.Attempt), Payload: q.Hash, At: q.At, Took: q.Took(),
	}
	switch {
	case q.Answer <= testreceiver.Late:
		request.Status = http.StatusOK
	case q.Answer == testreceiver.Down:
		request.Status = http.StatusServiceUnavailable
	case q.Answer > 0:
		request.Status = q.Answer
	}
	return request
}

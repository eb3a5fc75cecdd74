package operations

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// adviceForKind returns advice for a refusal whose general advice does not fit this kind of operation, or "".
func adviceForKind(op *sealanev1.Operation, reason string) string {
	switch {
	// A cancellation by filter counts open attempts as outstanding, so it refuses only restored messages.
	// A shard that reports refusals does not report its outstanding messages.
	case op.GetCancelMessages() != nil && reason == "TOO_LATE":
		return "a filter leaves messages that were restored from a backup, " +
			"and any that are in flight or uncertain, which TOO_LATE does not count; " +
			"`sealane message list` shows their IDs, and `sealane message cancel ID` cancels a restored one"
	case op.GetReplay() != nil && reason == "SUBSCRIPTION_NOT_FOUND":
		return "a deleted group's dead letters cannot be replayed, even to a new group of its name; " +
			"publish them again, or seek the new group"
	}
	return ""
}

// withAdvice attaches adviceForKind to the error of a rejected operation.
func withAdvice(op *sealanev1.Operation, err error) error {
	e, ok := client.AsError(err)
	if !ok || adviceForKind(op, e.Reason) == "" {
		return err
	}
	return &cli.AboutError{What: "a selected message", Err: err, Try: adviceForKind(op, e.Reason)}
}

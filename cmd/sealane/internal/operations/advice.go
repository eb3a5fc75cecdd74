package operations

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// ForceResumeUsage describes the flag --force of the commands that lift a pause.
const ForceResumeUsage = "do not wait for a running cancellation, and send what it has not reached"

const deletedGroupAdvice = "a deleted group's dead letters cannot be replayed, even to a new group of its name; " +
	"publish them again, or seek the new group"

// adviceForKind returns advice for a refusal whose general advice does not fit this kind of operation, or "".
func adviceForKind(op *sealanev1.Operation, reason string) string {
	switch {
	// A cancellation by filter counts open attempts as outstanding, so it refuses only restored messages.
	// A shard that reports refusals does not report its outstanding messages.
	case op.GetCancelMessages() != nil && reason == "TOO_LATE":
		return "a filter leaves messages that were restored from a backup, " +
			"and any that are in flight or uncertain, which TOO_LATE does not count; " +
			"--include-restored cancels the restored ones, and `sealane message list` shows the others"
	case op.GetReplay() != nil && reason == "SUBSCRIPTION_NOT_FOUND":
		return deletedGroupAdvice
	case len(op.GetErase().GetMessageIds()) > 0 && reason == "INVALID_ARGUMENT":
		return "erase a message that was made of an event by the event's ID, which `sealane message get ID` shows"
	case op.GetErase() != nil && reason == "MESSAGE_NOT_FOUND":
		return "it may be in another namespace; --all-namespaces looks in all"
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

// withReplayAdvice replaces the advice for a replay whose filter names an unknown group. The general advice is to
// create the subscription, after which the replay would match nothing.
func withReplayAdvice(req *sealanev1.CreateOperationRequest, err error) error {
	e, ok := client.AsError(err)
	if !ok || req.GetReplay() == nil || e.Reason != "SUBSCRIPTION_NOT_FOUND" {
		return err
	}
	try := "`sealane subscription list` shows the groups, with --namespace those of another namespace; "
	return &cli.AboutError{What: "replay", Err: err, Try: try + deletedGroupAdvice}
}

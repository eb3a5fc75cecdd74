// Package frozen writes and reads the few sentences that are a format, because releases have stored or sent a fact only
// inside them. It is the only code that may parse a sentence of Sealane.
//
// Its wordings must not change, and it must not grow: store a new fact in a field. It is pure, since apply calls it.
package frozen

import "strings"

const (
	purgedBy    = " was purged by "
	cancelledBy = "cancelled by operation "
	progress    = "hashed so far: "
)

// Signature joins an actor and its reason, as a cancelled generation stores them.
func Signature(actor, reason string) string { return actor + ": " + reason }

// CutSignature reverses Signature. A text of another form counts as an actor, so that it is hidden like one.
func CutSignature(text string) (actor, reason string) {
	if actor, reason, ok := strings.Cut(text, ": "); ok && actor != "" {
		return actor, reason
	}
	return text, ""
}

// Purged is the detail with which an operation refuses a purged message.
func Purged(id, actor, reason string) string { return id + purgedBy + Signature(actor, reason) }

// CutPurged divides a text that ends with what Purged has written into the words before the actor, and the signature.
func CutPurged(text string) (words, signature string, ok bool) {
	before, signature, ok := strings.Cut(text, purgedBy)
	return before + purgedBy, signature, ok
}

// Cancelled is the detail of an operation that the operation id has cancelled.
func Cancelled(id, reason string) string { return cancelledBy + Signature(id, reason) }

// CutCancelled reverses Cancelled.
func CutCancelled(text string) (id, reason string, ok bool) {
	rest, ok := strings.CutPrefix(text, cancelledBy)
	id, reason = CutSignature(rest)
	return id, reason, ok
}

// WithProgress replaces the progress of a comparison in the note of an operation's target.
func WithProgress(note, hashed string) string {
	return strings.TrimPrefix(WithoutProgress(note)+"; "+progress+hashed, "; ")
}

// WithoutProgress removes what WithProgress has added.
func WithoutProgress(note string) string {
	note, _, _ = strings.Cut(note, progress)
	return strings.TrimSuffix(note, "; ")
}

// HasSubject reports whether the detail of a shard's rejection is a whole sentence, and does not continue one that
// begins with its field. Operations store these details, and released apply versions never reword them.
func HasSubject(field, detail string) bool {
	switch first, _, _ := strings.Cut(detail, " "); first {
	case "the", "an", "another":
		return true
	default:
		return strings.HasPrefix(first, "msg_") && field != "export" // "export msg_… has none"
	}
}

// IsShortened reports whether a warning from a node of release 0.14, which sends no codes, means REMOVES_SOONER.
func IsShortened(warning string) bool { return strings.Contains(warning, " is shortened from ") }

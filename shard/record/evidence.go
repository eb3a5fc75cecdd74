package record

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/sealane/sealane/policy"
)

// Outcome is what is known about one attempt: its side effect, its disposition and the evidence for them.
type Outcome struct {
	SideEffect    policy.SideEffect
	Disposition   policy.Disposition
	RetryAfter    time.Duration
	HasRetryAfter bool
	Evidence      Evidence
}

// Evidence is the typed proof behind an outcome. Rule names the row of the classification table that decided.
type Evidence struct {
	Rule         string // for example HTTP_H4
	Statement    string // closed set: RECEIVER_ACCEPTED, RECEIVER_STATEMENT, BEFORE_OWNERSHIP, NONE, …
	ErrorClass   string // closed set, never free text
	Detail       string // human-readable, bounded, never parsed
	Status       uint32 // the protocol's status, 0 where there was none
	RemoteAddr   string
	BytesWritten uint64
	At           policy.Time // the sender's clock when it was observed; informational

	// The remaining fields must be zero while the shard is at apply version 7.
	Details        Details
	Body           string // the beginning of the response as text, up to MaxBodyBytes; or a nack's whole error
	DurationMicros uint64 // from the first byte written to the outcome
}

// TruncateEvidence cuts the texts of the evidence to their limits.
func TruncateEvidence(e *Evidence) {
	e.Detail = CutDetail(e.Detail)
	if len(e.Body) > MaxBodyBytes {
		e.Body = strings.ToValidUTF8(e.Body[:MaxBodyBytes], "")
	}
}

// CutDetail truncates a text to MaxDetailBytes.
func CutDetail(s string) string { return CutText(s, MaxDetailBytes) }

// CutNack truncates a consumer's error to MaxNackBytes.
func CutNack(s string) string { return CutText(s, MaxNackBytes) }

// StatementReceiver is the Evidence.Statement of a refusal that the receiver or consumer has stated itself.
const StatementReceiver = "RECEIVER_STATEMENT"

// CutText truncates a text at a character boundary, because records are shown in formats that reject invalid UTF-8.
func CutText(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	end := limit
	for end > limit-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

func (e *Encoder) outcome(o *Outcome) {
	e.byte(byte(o.SideEffect))
	e.byte(byte(o.Disposition))
	e.dur(o.RetryAfter)
	e.Bool(o.HasRetryAfter)
	e.evidence(&o.Evidence)
}

func (d *Decoder) outcome() Outcome {
	return Outcome{
		SideEffect:    policy.SideEffect(d.byte()),
		Disposition:   policy.Disposition(d.byte()),
		RetryAfter:    d.dur(),
		HasRetryAfter: d.Bool(),
		Evidence:      d.evidence(),
	}
}

func (e *Encoder) evidence(v *Evidence) {
	e.Text(v.Rule)
	e.Text(v.Statement)
	e.Text(v.ErrorClass)
	e.Text(v.Detail)
	e.U32(v.Status)
	e.Text(v.RemoteAddr)
	e.Uint(v.BytesWritten)
	e.Time(v.At)
	e.Optional(tagEvidenceDetails, []byte(v.Details.encoded))
	e.Optional(tagEvidenceBody, []byte(v.Body))
	e.optionalUint(tagEvidenceDuration, v.DurationMicros)
}

func (d *Decoder) evidence() Evidence {
	return Evidence{
		Rule:           d.Text(),
		Statement:      d.Text(),
		ErrorClass:     d.Text(),
		Detail:         d.Text(),
		Status:         d.U32(),
		RemoteAddr:     d.Text(),
		BytesWritten:   d.Uint(),
		At:             d.Time(),
		Details:        d.details(),
		Body:           string(d.Optional(tagEvidenceBody)),
		DurationMicros: d.optionalUint(tagEvidenceDuration, maxUint64),
	}
}

package delivery

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// MaxDetailBytes bounds the human-readable text of evidence and failures.
const MaxDetailBytes = 256

// UserAgent is the User-Agent header of outgoing requests. It includes a version because some firewalls refuse a name
// without one. Package server sets it at startup.
var UserAgent = "Sealane/unknown"

// Errors that opening a target can return.
var (
	// ErrUnknownAdapter means that no adapter of the requested kind is registered in this build.
	ErrUnknownAdapter = errors.New("delivery: unknown adapter kind")
	// ErrSpec means that a target's specification is invalid. The error text names the field.
	ErrSpec = errors.New("delivery: invalid target")
)

// Attribute is a name and a value. Lists of attributes keep the order in which the client submitted them.
// It is [record.Attribute], so that no list is copied for a request.
type Attribute = record.Attribute

// Request is the message data that one attempt sends. The adapter must not modify it, or use it after the
// call that it was passed to.
type Request struct {
	MessageID   string // the message ID in its text form
	Generation  uint32
	Attempt     uint32
	Payload     []byte
	ContentType string
	Attributes  []Attribute
	TraceParent string
	OrderingKey string
	TraceState  string
	// Headers were submitted with the message, and have lower-case names. An adapter sends only the headers that its
	// target allows.
	Headers []Attribute
	// EventID is shared by all messages that were made from one stream entry. It equals MessageID for a message that
	// was submitted directly, and is empty for the export of a dead letter.
	EventID string
	// StableID asks for a webhook ID without the generation, so that a receiver recognises a replay. The IDs by which
	// brokers and queues drop duplicates always have the generation. It is known only once the attempt is
	// admitted, and so is not part of the request's hash.
	StableID bool
	// Earlier lists the generation's previous attempts, oldest first. It is set only if the connection gives a
	// checkpoint, and never for exports.
	Earlier []EarlierAttempt
	// ExpireAt is the generation's expire_at, or 0. A target that stores the message for others passes it on.
	ExpireAt policy.Time
	// PayloadHash is the SHA-256 of Payload, or zero if the caller does not have it.
	PayloadHash [32]byte
	// Event is for a target that is a stream of the cluster.
	Event Event
}

// Event is what a stream needs beside the request, in order to make an entry of it.
type Event struct {
	Paired      bool   // the message was made of an entry that may be one of a pair
	Payload     []byte // of all versions
	Parts       stream.Parts
	Originals   stream.Originals // without the request's own event
	PublishedAt policy.Time      // see record.Publication; 0 if that is about now
}

// SetEvent completes a request with what its message keeps of its event. ofEntry says that the message was made of an
// entry. Of several versions, any target but a stream gets the oldest.
func (r *Request) SetEvent(e *record.OfEvent, ofEntry bool, publishedAt policy.Time) {
	r.Event = Event{
		Paired: ofEntry && !e.Whole, Payload: r.Payload, Parts: e.Parts,
		Originals: e.Originals, PublishedAt: publishedAt,
	}
	if len(e.Parts) > 0 {
		r.Payload = r.Payload[:e.Parts[0].Bytes]
		r.PayloadHash = e.Parts[0].Hash
	}
}

// PayloadSum returns the SHA-256 of the payload. It computes the hash only if the request does not have it.
func (r *Request) PayloadSum() [32]byte {
	if r.PayloadHash != [32]byte{} {
		return r.PayloadHash
	}
	return sha256.Sum256(r.Payload)
}

// EarlierAttempt is the outcome that was first recorded for a previous attempt. Later evidence does not change it.
type EarlierAttempt struct {
	Number     uint32
	SideEffect policy.SideEffect
	ErrorClass string
}

// The values of Evidence.Statement, which says what kind of proof an outcome rests on. There are no other values.
const (
	// StatementAccepted means that the receiver acknowledged the message.
	StatementAccepted = "RECEIVER_ACCEPTED"
	// StatementReceiver means that the receiver said it did not accept the message. That is weaker proof than
	// StatementBefore, because a receiver may report a failure and still have processed the message.
	StatementReceiver = "RECEIVER_STATEMENT"
	// StatementBefore means that no byte of the request left this process.
	StatementBefore = "BEFORE_OWNERSHIP"
	// StatementNone means that there is no proof either way, so the outcome is UNKNOWN.
	StatementNone = "NONE"
)

// Evidence is the typed proof behind an outcome.
type Evidence struct {
	Rule         string // the ID of the adapter's rule that decided the outcome, such as HTTP_H4
	Statement    string // the kind of proof, such as StatementAccepted
	ErrorClass   string // one of the adapter's fixed error classes; empty for a success
	Detail       string // human-readable text that has passed through Clean; never parsed
	Status       int    // the protocol's status, 0 where there was none
	RemoteAddr   string
	BytesWritten int64     // request bytes, over HTTP including framing; 0 if nothing was sent
	WroteRequest bool      // the write of the request's last byte was begun and did not fail
	FirstByteAt  time.Time // when the first byte was about to be written; zero when none was
	At           time.Time // when the outcome was known
	// Headers are the response headers that help to find the request in the receiver's logs, such as the date and
	// request IDs. Their values are truncated and cleaned. Adapters for brokers put the message's position here, such
	// as a Kafka partition and offset.
	Headers []Attribute
	// Body is the beginning of a response that was not a success, or that answered a test event: valid UTF-8 of at most
	// 2 KiB, without secrets.
	Body string
}

// Outcome is what is known about one attempt. SideEffect says whether the receiver has the message, and Disposition
// says what failed, such as the message or the whole lane. The two never contradict each other (policy.LegalOutcome).
type Outcome struct {
	SideEffect    policy.SideEffect
	Disposition   policy.Disposition
	RetryAfter    time.Duration
	HasRetryAfter bool
	Evidence      Evidence
}

// Gate is the send gate: an adapter calls it right before writing the first byte of a request. If it returns an error,
// the request must not be sent.
type Gate func() error

// Stats counts the connections of one target.
type Stats struct {
	Open int // all open connections, idle or reserved
	Idle int
}

// Target is one destination as its adapter sees it. Safe for concurrent use. An adapter embeds SendOnly for the
// questions that its receivers cannot answer.
type Target interface {
	// TryConn reserves an idle connection that is believed to be usable. It does not block, and returns false if there
	// is no such connection.
	TryConn() (Conn, bool)
	// Connect resolves the receiver's host name, dials it and verifies any identity that the target pins. The error is
	// a *ConnectError. Connect returns soon after ctx ends.
	Connect(ctx context.Context) (Conn, error)
	// RequestHash is the hash of what Send would send, apart from what differs between attempts: time, signature,
	// attempt number, and the parent in the traceparent of a traced attempt.
	RequestHash(r *Request) [32]byte
	// Close closes idle connections. Reserved connections stay usable until they are released.
	Close()
	Stats() Stats

	// Probes returns the rules for what a probe's answer proves, or false if the receiver cannot be probed.
	Probes() (policy.Probe, bool)
	// Probe asks the receiver once what became of the UNKNOWN attempts of a generation, and returns soon after ctx
	// ends. Of r, only the fields that identify the delivery are set. Probe reports ABSENT only if every one of the
	// attempts is absent. A probe has no effect at the receiver, and does not count as an attempt.
	Probe(ctx context.Context, r *Request, attempts []UnknownAttempt) Finding
	// HealthCheck says which kind of check CheckHealth makes.
	HealthCheck() HealthCheck
	// CheckHealth asks the receiver once whether it is up, and returns soon after ctx ends. An error is a
	// *ConnectError. A check sends no message and does not count as an attempt.
	CheckHealth(ctx context.Context) error
	// Inspect returns limitations in the form of Resource.Limitations, or none if it cannot connect. It changes
	// nothing at the receiver, and returns soon after ctx ends.
	Inspect(ctx context.Context) []string
}

// HealthCheck is a way to learn whether a receiver is up without sending it a message.
type HealthCheck uint8

// The kinds of health check.
const (
	NoCheck HealthCheck = iota
	// DefinedCheck is one that the destination defines, so the receiver is known to pass it when it is up.
	DefinedCheck
	// HarmlessRequest is a request on which no receiver acts. A receiver that is up need not answer it.
	HarmlessRequest
)

// SendOnly has the methods of a Target without a probe, a health check or an inspection.
type SendOnly struct{}

func (SendOnly) Probes() (policy.Probe, bool)                              { return policy.Probe{}, false }
func (SendOnly) Probe(context.Context, *Request, []UnknownAttempt) Finding { return Finding{} }
func (SendOnly) HealthCheck() HealthCheck                                  { return NoCheck }
func (SendOnly) CheckHealth(context.Context) error                         { return nil }
func (SendOnly) Inspect(context.Context) []string                          { return nil }

// Conn is a connection that is reserved for one attempt.
type Conn interface {
	Resource
	// Send makes at most one physical request and always returns an outcome, soon after ctx ends. It calls the send
	// gate at most once, right before the first byte, possibly on another goroutine; the gate must not block. A second
	// Send on the same reservation sends nothing and returns NOT_PUBLISHED with ADAPTER_BUG.
	Send(ctx context.Context, r *Request, gate Gate) Outcome
	// Release returns the connection to its target, after Send or instead of Send. Call it exactly once.
	Release()
}

// ClassNoConnection is the class of the ConnectError that every adapter returns when this node has no connection to
// spare.
const ClassNoConnection = "CONNECTIONS_EXHAUSTED"

// ConnectError says why a connection could not be made. Connecting precedes admission, so the failure uses up no
// attempt of a message.
type ConnectError struct {
	Class  string // one of the adapter's fixed error classes
	Detail string // human-readable text of bounded length
	// Blocked marks a failure that will not clear by itself: a pinned identity differs, an address is not permitted, or
	// a secret is missing.
	Blocked bool
	// Local marks a lack of resources on this node, which says nothing about the receiver's health.
	Local bool
	Err   error
}

func (e *ConnectError) Error() string { return fmt.Sprintf("connect: %s: %s", e.Class, e.Detail) }

func (e *ConnectError) Unwrap() error { return e.Err }

// Clean makes a text safe to store and show: valid UTF-8, printable, one line, at most MaxDetailBytes.
func Clean(s string) string { return CleanTo(s, MaxDetailBytes) }

// CleanTo is like Clean, but truncates the text to bound bytes.
func CleanTo(s string, bound int) string {
	b := make([]byte, 0, min(len(s), bound))
	for _, r := range s {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			r = '?'
		}
		if len(b)+utf8.RuneLen(r) > bound {
			break
		}
		b = utf8.AppendRune(b, r)
	}
	return string(b)
}

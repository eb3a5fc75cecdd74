package command

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Submit asks the shard to take responsibility for a message. The API layer has made the ID and validated sizes and
// names. What depends on state is decided at apply, in the order deduplication, validation, quota.
type Submit struct {
	ID             record.MessageID
	Namespace      string
	Destination    string
	Slot           uint32
	OrderingKey    string
	IdempotencyKey string // empty: the message is never deduplicated
	ContentType    string
	TraceParent    string             // carried along, not part of what is compared
	TraceState     string             // as TraceParent
	Headers        []record.Attribute // sorted by name
	Attributes     []record.Attribute
	Payload        []byte
	PayloadHash    [32]byte    // SHA-256 of Payload
	DeliverAt      policy.Time // 0: at once
	ExpireAt       policy.Time // 0: only the lifetime bounds it
	SubmitBy       policy.Time // 0: no bound; a later stamp is rejected
	// EpochLimit, unless 0, rejects the command once the shard has reached this erasure epoch. The deletion of a
	// namespace starts an epoch, so a late command cannot reach the name's next owner. From apply version 14.
	EpochLimit uint64
	// LostAt, unless 0, says that a restore may have lost the message, and when it was first submitted. ID may then be
	// its former ID. From apply version 15.
	LostAt policy.Time

	Source  *record.Source  // in an effect, if the message was made of an entry
	Delayed *stream.Labels  // within apply, for a delayed publish; see record.Message
	Event   *record.OfEvent // within apply and in an effect; nil for an ordinary event, which keeps a Submit small
}

// OfEvent returns what the message keeps of its event.
func (c *Submit) OfEvent() record.OfEvent {
	if c.Event == nil {
		return record.OfEvent{OriginalAt: c.LostAt}
	}
	return *c.Event
}

// EnsureEvent returns Event for a change.
func (c *Submit) EnsureEvent() *record.OfEvent {
	if c.Event == nil {
		c.Event = &record.OfEvent{}
	}
	return c.Event
}

// EventID is Message.EventID for the Submit of an EffectWork.
func (c *Submit) EventID() string {
	event := c.OfEvent()
	return event.ID(c.ID, c.Source, c.Namespace)
}

// Cancel ends a generation that has no open obligation.
type Cancel struct {
	ID         record.MessageID
	Generation uint32 // 0: whichever is current
	Reason     string
	Party      record.Party // from apply version 15
}

// Reschedule supersedes the current generation with the next one. RequestID makes a repeated call give the first
// answer.
type Reschedule struct {
	ID         record.MessageID
	Generation uint32 // 0: whichever is current
	DeliverAt  policy.Time
	ExpireAt   policy.Time // 0: keeps the old one
	RequestID  string
}

// InstallDestination makes a version of a destination, stream or subscription known to the shard. Installing a version
// again changes nothing, and an older version never becomes the newest.
type InstallDestination struct {
	Destination record.Destination
	// Epoch is the control group's erasure epoch; see EraseDefinitions.
	Epoch uint64
}

// Reencrypt replaces ciphertexts in installed versions, and skips a version or a ciphertext that is gone. Afterwards
// the shard refuses installs of an epoch before Epoch, which may have old ciphertexts.
type Reencrypt struct {
	Replacements []Replacement
	Epoch        uint64
}

// Replacement is one secret of one version, encrypted with another key. Both texts have the same length, so the
// specification of any adapter stays valid.
type Replacement struct {
	Namespace, Name string
	Version         uint64
	Old, New        string
}

func (*Reencrypt) Kind() record.Kind { return record.KindReencrypt }

// Admit is the point of no return for one attempt. Attempt must be the generation's next number.
type Admit struct {
	ID          record.MessageID
	Generation  uint32
	Attempt     uint32
	RequestHash [32]byte // of the rendered request
	Version     uint64   // destination version it was rendered for; 0: not checked
	// CredentialsVersion is the newer version that supplied the credentials; 0: the pinned one.
	CredentialsVersion uint64
	// Checkpoint is where the adapter looks for the attempt if its response is lost: opaque UTF-8 of at most
	// MaxDetailBytes.
	Checkpoint string
	// PublishedTo is set only in the admissions that directly follow a Publish. The message that the Publish makes in
	// this lane gets the ID above, and only that message can be admitted.
	PublishedTo record.LaneID
}

// RecordOutcome settles an attempt. If it already has an outcome, this one is taken as evidence.
type RecordOutcome struct {
	ID         record.MessageID
	Generation uint32
	Attempt    uint32
	Outcome    record.Outcome
}

// AttachEvidence resolves an attempt whose outcome is UNKNOWN, or contradicts a decided one. Override marks an
// assertion that nothing verifies; Actor and Reason then say whose it is.
type AttachEvidence struct {
	ID         record.MessageID
	Generation uint32
	Attempt    uint32
	SideEffect policy.SideEffect
	Evidence   record.Evidence
	Override   bool
	Actor      string
	Reason     string
}

// Expire closes the admission window of a generation whose deadline has passed, or ends a lease that has run out. It
// never rewrites UNCERTAIN to EXPIRED. Generation 0 names a lease record.
type Expire struct {
	ID         record.MessageID
	Generation uint32
}

// ExportAdmit is the point of no return for one attempt to export a dead letter. Attempt must be the export's next
// number, Version the newest of the destination it goes to.
type ExportAdmit struct {
	ID          record.MessageID
	Generation  uint32
	Attempt     uint32
	Version     uint64
	RequestHash [32]byte // of the rendered request
}

// ExportOutcome settles an attempt to export. If it already has an outcome, this one is taken as evidence.
type ExportOutcome struct {
	ID         record.MessageID
	Generation uint32
	Attempt    uint32
	Outcome    record.Outcome
}

func (*Submit) Kind() record.Kind             { return record.KindSubmit }
func (*Cancel) Kind() record.Kind             { return record.KindCancel }
func (*Reschedule) Kind() record.Kind         { return record.KindReschedule }
func (*InstallDestination) Kind() record.Kind { return record.KindInstallDestination }
func (*Admit) Kind() record.Kind              { return record.KindAdmit }
func (*RecordOutcome) Kind() record.Kind      { return record.KindRecordOutcome }
func (*AttachEvidence) Kind() record.Kind     { return record.KindAttachEvidence }
func (*Expire) Kind() record.Kind             { return record.KindExpire }
func (*ExportAdmit) Kind() record.Kind        { return record.KindExportAdmit }
func (*ExportOutcome) Kind() record.Kind      { return record.KindExportOutcome }

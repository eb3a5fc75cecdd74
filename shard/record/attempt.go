package record

import (
	"github.com/sealane/sealane/policy"
)

// Attempt is one admitted try: the ledger entry that explains one request a receiver may have seen.
type Attempt struct {
	Number        uint32
	AdmittedAt    policy.Time
	AdmittedIndex uint64
	Owner         Epoch
	RequestHash   [32]byte
	Version       uint64      // the destination version that the attempt was sent under
	Deadline      policy.Time // until when its owner may still be waiting for the answer
	Work          Work        // what permitted the attempt
	Trial         bool        // the half-open trial of its target
	DuplicateSafe bool        // repeated an UNKNOWN attempt, or a receiver's error, inside the dedup window
	// Extra says why the attempt was made before its time: WAKE or KEY_QUEUE. Such an attempt uses no retry unless it
	// is UNKNOWN. From apply version 13.
	Extra string `json:",omitempty"`

	Settled      bool // has its initial outcome
	FailedAlone  bool // refused while other messages were published, so it used a retry unless Extra is set
	Outcome      Outcome
	OutcomeAt    policy.Time
	OutcomeIndex uint64
	Decision     string      // what was decided on the outcome: DELIVERED, RETRY BACKOFF, HOLD HOLD_POLICY, …
	NextAt       policy.Time // with a retry decision

	SideEffect  policy.SideEffect // as known now: the outcome, or what evidence made of it
	Resolutions []Resolution      // later evidence, oldest first
	// ReceiverError says that the sender reported a response for which IsReceiverError holds, as the outcome or late.
	// From apply version 14.
	ReceiverError bool `json:",omitempty"`

	CredentialsVersion uint64     // the newer version that supplied its credentials; 0: Version did
	Checkpoint         string     // recorded at admission; dropped by an initial outcome that is not UNKNOWN
	Lease              *LeaseInfo // nil unless the attempt is a consumer's lease
}

// Cause says in one word why an outcome is what it is: the error class, else the rule that decided.
func (a *Attempt) Cause() string {
	if a.Outcome.Evidence.ErrorClass != "" {
		return a.Outcome.Evidence.ErrorClass
	}
	return a.Outcome.Evidence.Rule
}

// CurrentSideEffect names what is known now of an attempt's side effect, or returns IN_FLIGHT if the attempt has no
// outcome.
func (a *Attempt) CurrentSideEffect() string {
	if !a.Settled {
		return "IN_FLIGHT"
	}
	if a.ReceiverError && a.SideEffect == policy.NotPublished {
		return SideEffectReceiverError
	}
	return a.SideEffect.String()
}

// Resolution is evidence that came after the initial outcome.
type Resolution struct {
	SideEffect  policy.SideEffect
	Evidence    Evidence
	Override    bool
	Actor       string
	Reason      string
	OperationID string
	At          policy.Time
	Index       uint64
	Effect      string // what it changed: RESOLVED, CONTRADICTION, BOOKKEEPING
}

// The values of Resolution.Effect.
const (
	EffectResolved      = "RESOLVED"
	EffectContradiction = "CONTRADICTION"
	EffectBookkeeping   = "BOOKKEEPING"
	EffectRetry         = "RETRY"       // an operator permitted one more attempt
	EffectGivenUp       = "DEAD_LETTER" // an operator gave up
)

// LeaseInfo marks an attempt as a lease. The attempt's RequestHash is then the hash of the token, and its Deadline is
// in the deadline index. A lease is not in the index of open attempts: no process owns it, so a new leader has nothing
// to recover.
type LeaseInfo struct {
	Consumer string

	Term uint64 // the Raft term in which the lease was last granted or extended

	// The remaining fields are set from apply version 9 on.
	Solitary  bool // the consumer holds no other lease
	Outlasted bool // was the last open lease of its consumer when another one ended
	Excused   bool // failed without using a retry; see GroupFailures
}

// LeaseHashBytes is how much of a token's hash the deadline index and lease records hold. A recall finds its leases by
// it.
const LeaseHashBytes = 8

// GrantedTo reports whether a lease was granted with the token that has this hash. An attempt that was expanded from a
// lease row has only the first LeaseHashBytes of the hash.
func GrantedTo(a *Attempt, hash [32]byte) bool {
	if a.RequestHash == hash {
		return true
	}
	clear(hash[LeaseHashBytes:])
	return a.RequestHash == hash
}

// LoadAttempt returns an attempt of a generation, or nil if there is none. The newest attempt is g.Newest itself, not a
// copy.
func LoadAttempt(r Reader, space KeyBuilder, id LocalID, g *Generation, number uint32) (*Attempt, error) {
	if ContainsAttempt(g, number) {
		return g.Newest, nil
	}
	b, ok, err := r.Get(AttemptKey(space, id, g.Number, number))
	if err != nil || !ok {
		return nil, err
	}
	return DecodeAttempt(b)
}

// ContainsAttempt reports whether the attempt of this number is in the generation's own record.
func ContainsAttempt(g *Generation, number uint32) bool {
	return g.Newest != nil && g.Newest.Number == number
}

func EncodeAttempt(space []byte, a *Attempt) []byte {
	e := NewRecordIn(space, 224)
	e.attempt(a)
	return e.B
}

func DecodeAttempt(b []byte) (*Attempt, error) {
	d := OpenRecord("attempt", b)
	a := d.attempt(&Attempt{})
	return a, d.Finish()
}

func (e *Encoder) attempt(a *Attempt) {
	e.U32(a.Number)
	e.Time(a.AdmittedAt)
	e.Uint(a.AdmittedIndex)
	e.epoch(a.Owner)
	e.Raw(a.RequestHash[:])
	e.Uint(a.Version)
	e.Time(a.Deadline)
	e.byte(byte(a.Work))
	e.Bool(a.Trial)
	e.Bool(a.DuplicateSafe)
	e.optionalUint(tagCredentials, a.CredentialsVersion)
	e.optionalBool(tagFailedAlone, a.FailedAlone)
	e.Optional(tagExtra, []byte(a.Extra))
	e.optionalBool(tagReceiverError, a.ReceiverError)
	e.Optional(tagCheckpoint, []byte(a.Checkpoint))
	if a.Lease != nil {
		e.Optional(tagConsumer, []byte(a.Lease.Consumer))
		e.optionalUint(tagLeaseTerm, a.Lease.Term)
		e.optionalBool(tagSolitary, a.Lease.Solitary)
		e.optionalBool(tagOutlasted, a.Lease.Outlasted)
		e.optionalBool(tagExcused, a.Lease.Excused)
	}
	e.Bool(a.Settled)
	if a.Settled {
		e.outcome(&a.Outcome)
		e.Time(a.OutcomeAt)
		e.Uint(a.OutcomeIndex)
		e.Text(a.Decision)
		e.Time(a.NextAt)
	}
	e.byte(byte(a.SideEffect))
	e.Uint(uint64(len(a.Resolutions)))
	for i := range a.Resolutions {
		r := &a.Resolutions[i]
		e.byte(byte(r.SideEffect))
		e.evidence(&r.Evidence)
		e.Bool(r.Override)
		e.Text(r.Actor)
		e.Text(r.Reason)
		e.Text(r.OperationID)
		e.Time(r.At)
		e.Uint(r.Index)
		e.Text(r.Effect)
	}
}

func (d *Decoder) attempt(a *Attempt) *Attempt {
	a.Number = d.U32()
	a.AdmittedAt = d.Time()
	a.AdmittedIndex = d.Uint()
	a.Owner = d.epoch()
	d.Fixed(a.RequestHash[:])
	a.Version = d.Uint()
	a.Deadline = d.Time()
	a.Work = Work(d.byte())
	a.Trial = d.Bool()
	a.DuplicateSafe = d.Bool()
	a.CredentialsVersion = d.optionalUint(tagCredentials, maxUint64)
	a.FailedAlone = d.optionalBool(tagFailedAlone)
	a.Extra = string(d.Optional(tagExtra))
	a.ReceiverError = d.optionalBool(tagReceiverError)
	a.Checkpoint = string(d.Optional(tagCheckpoint))
	if consumer := d.Optional(tagConsumer); consumer != nil {
		a.Lease = &LeaseInfo{
			Consumer:  string(consumer),
			Term:      d.optionalUint(tagLeaseTerm, maxUint64),
			Solitary:  d.optionalBool(tagSolitary),
			Outlasted: d.optionalBool(tagOutlasted),
			Excused:   d.optionalBool(tagExcused),
		}
	}
	a.Settled = d.Bool()
	if a.Settled {
		a.Outcome = d.outcome()
		a.OutcomeAt = d.Time()
		a.OutcomeIndex = d.Uint()
		a.Decision = d.Text()
		a.NextAt = d.Time()
	}
	a.SideEffect = policy.SideEffect(d.byte())
	if n := d.Count(); n > 0 {
		a.Resolutions = make([]Resolution, n)
		for i := range a.Resolutions {
			a.Resolutions[i] = Resolution{
				SideEffect:  policy.SideEffect(d.byte()),
				Evidence:    d.evidence(),
				Override:    d.Bool(),
				Actor:       d.Text(),
				Reason:      d.Text(),
				OperationID: d.Text(),
				At:          d.Time(),
				Index:       d.Uint(),
				Effect:      d.Text(),
			}
		}
	}
	return a
}

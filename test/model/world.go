package model

import (
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"
)

// World is a cluster and everything around it.
type World struct {
	Now time.Time
	Cluster

	// A restore takes back none of the following.
	Backup     *Cluster
	Archived   bool                 // the log archive leads from the Backup to this cluster
	Later      []Change             `json:"-"` // what that archive has
	Undone     []Change             `json:"-"` // what waits for RepeatChanges
	FirstMade  time.Time            // of the change that is being repeated
	Receivers  map[string]Behaviour // by host
	IDs        map[string]string    // the ID under which each event is known
	Acted      map[string]bool      // the receiver may have acted on the event, by customer, target and event
	File       *File
	Rows       []*OutboxRow
	HadOutage  bool
	Serial     int            // the number that was last given to an event or a message
	Owners     int            // how many customers have signed up
	Secrets    map[string]int // how many secrets were generated, by customer and target
	Departures []Departure
}

// Cluster is what Sealane stores.
type Cluster struct {
	Clock     time.Time // the time up to which the contents have aged
	Platform  Platform
	Customers map[string]*Customer
	Deleted   map[string]bool // the names of customers that were deleted for good
	Paused    bool            // by an operator
	Upgraded  bool
	Restored  bool // and not resumed yet
}

// Platform is what all customers share.
type Platform struct {
	HasVersions    bool          // the catalog has a second version of the type InvoicePaid
	Retired        bool          // the first version need not be published any more
	DefaultVersion int           // for new endpoints; 0 if there is none
	Grace          time.Duration // for a deleted customer; 0 if it is not written
}

// Own names the platform's own namespace, which is no customer's.
const Own = "default"

// Customer is a namespace with one stream of events, and a second stream that takes exported dead letters.
type Customer struct {
	Name           string
	Owner          int // tells the successive owners of a name apart
	Partitions     int
	Paused         bool
	SuspendedUntil time.Time // zero unless it waits for its deletion
	KeptUntil      time.Time // retention removes no failure before this time
	Revoked        map[Caller]bool
	MaxTargets     int           // the quota of destinations; 0 for none
	KeepEvents     time.Duration // the stream's written retention; 0 for the default
	Targets        map[string]*Target
	Events         []*Event                                     // in the order of their arrival in the stream
	Exports        []string                                     // the events whose dead letters were copied
	Usage          struct{ Accepted, Published, Delivered int } // what it is billed for
}

// Event is what an application has published to a stream, or submitted to one destination.
type Event struct {
	Content
	Name           string
	SubmittedTo    string // empty if it was published
	Key            string // its idempotency key
	Oldest, Newest int    // it has these versions
	SentAt         time.Time
	At             time.Time // when it entered the stream, or will
	ExpireAt       time.Time // zero if it has none
	Delayed        bool      // it has not entered the stream yet
	Cancelled      bool      // while it was delayed
	Restored       bool      // it was delayed in the backup from which the cluster was restored
	Again          bool      // a restore had lost it
	Turn           int       // its place in the stream
	Old            bool      // it entered the stream before the upgrade
	WithdrawnBy    struct{ Platform, Customer bool }
	Erased         bool
	RemovedAt      time.Time // by the stream's retention
}

// The event types. Only InvoicePaid can have a second version.
const (
	InvoicePaid  = "invoice.paid"
	PriceChanged = "price.changed"
)

// Target is anything that gets events or messages.
type Target struct {
	Name string
	Kind Kind
	Settings
	DefaultVersion int // the platform's, when the endpoint was created

	Secret, OldSecret int // the numbers of the secrets that sign; 0 for none
	OldSecretUntil    time.Time

	Off, Paused, Disabled, Closed, Deleted bool
	PausedBy, ClosedBy                     Caller
	StaysOff                               bool    // only the platform can switch it on
	SoughtBy                               *Caller // who has made its last seek
	MayHaveSkipped                         bool    // the platform has skipped a stretch of the stream, which may have had events that it refuses
	Old                                    bool    // it was created before the upgrade

	Health   Health
	Circuits map[string]Circuit // by host
	Messages []*Message         // oldest first
}

type Kind string

const (
	Endpoint    Kind = "endpoint"    // a webhook that gets the stream's events, with the profile customer
	Destination Kind = "destination" // a webhook that gets what is submitted to it
	Group       Kind = "group"       // workers that share the stream's events
	Reader      Kind = "reader"      // an event-store subscription: one worker that reads the stream in order
)

// Message is what has become of one event at one target. A seek or a recover may make a second one.
type Message struct {
	Event   string
	Version int // the one that it has, or would get now; a Reader's has all up to this
	State   State
	Policy  Policy // as it was when the message was made
	Turn    int    // its place among the messages with its ordering key
	Round   int    // 0 for a first run; the messages that one step sends again share a number

	Made, Due, ExpireAt, Ended time.Time
	Age                        time.Duration // how much of its lifetime it has used
	AgeStopped                 time.Duration // the part of Age that only a written lifetime counts
	Held                       time.Duration // how long it has been queued, apart from the platform's pauses

	// Of the present run, which a replay begins anew.
	Requests int
	Counted  int       // the requests that certainly used up an attempt
	RetryBy  time.Time // the latest time of the next retry
	MayRetry bool      // an operator has allowed a retry in spite of an unknown outcome
	Recovery int       // the round of the last recover that has put it back into its original order

	// What the receiver may have.
	Had          bool // it was delivered, in this run or an earlier one
	Outlived     bool // it was Gone when its event was sent again, so it covers no later failure
	Unknown      bool // an outcome of it is unknown
	Restored     bool // it was not delivered in the backup from which the cluster was restored
	MustBeMarked bool // as a possible duplicate, because it was sent when the receiver may already have acted
	MayBeMarked  bool // because Sealane cannot rule out a duplicate

	// What has been done with it.
	Unread              bool      // the target has not come past the event in the stream, even if it will not get it
	Earlier             State     // how its last failed run has ended, if it was replayed
	FailedAt            time.Time // and when
	Late                bool      // it has last expired by its expire_at, and not by its lifetime
	Rescheduled         time.Time // when it last was
	Lifted              bool      // the present replay has lifted its expire_at, which holds again if the replay is cancelled
	Final               bool      // the platform has cancelled or skipped it, so a customer cannot ask for its event
	Blocked             bool      // the platform has cancelled its last run, so a customer cannot even replay it by ID
	Unsure              bool      // the target did not get the event, and may or may not have come past it
	ErasedWaiting       bool      // an erasure has cancelled it, so the failures that it has covered are not missed again
	Former              bool      // it belongs to a deleted target of this name
	Exporting, Exported bool      // as a dead letter
	Emptied             bool      // retention has removed its payload
	Gone                bool      // retention or a purge has removed it, and only its fate is known
}

// State is the state of a message, or the reason why an event has none. Those that end it have the names of trace.
type State string

const (
	InStream   State = "IN_THE_STREAM" // the target has not taken the event yet
	Waiting    State = "WAITING"
	Uncertain  State = "UNCERTAIN"
	Delivered  State = "DELIVERED"
	DeadLetter State = "FAILED"
	Expired    State = "EXPIRED"
	Cancelled  State = "CANCELLED"

	FilteredOut State = "FILTERED_OUT"
	SwitchedOff State = "SWITCHED_OFF"
	Skipped     State = "SKIPPED"
)

const day = 24 * time.Hour

// New returns a cluster that has just been set up, and has the given faults.
func New(now time.Time, departures []Departure) *World {
	return &World{
		Now:        now,
		Cluster:    Cluster{Clock: now, Customers: map[string]*Customer{}, Deleted: map[string]bool{}},
		Receivers:  map[string]Behaviour{},
		IDs:        map[string]string{},
		Acted:      map[string]bool{},
		Secrets:    map[string]int{},
		Departures: departures,
	}
}

// Clone returns a copy of a world, or of a part of one, that shares nothing with it.
func Clone[T any](value *T) *T {
	copied := new(T)
	text, err := json.Marshal(value)
	if err := errors.Join(err, json.Unmarshal(text, copied)); err != nil {
		panic(err)
	}
	if w, ok := any(copied).(*World); ok { // JSON cannot name a step's type, and nothing alters a change
		w.Later = slices.Clone(any(value).(*World).Later)
		w.Undone = any(value).(*World).Undone
	}
	return copied
}

func (w *World) next() int {
	w.Serial++
	return w.Serial
}

// ByName returns the values of a map in the order of their names.
func ByName[V any](named map[string]V) (values []V) {
	for _, name := range slices.Sorted(maps.Keys(named)) {
		values = append(values, named[name])
	}
	return values
}

// Event returns the event with a name, or nil.
func (c *Customer) Event(name string) *Event {
	if i := slices.IndexFunc(c.Events, func(e *Event) bool { return e.Name == name }); i >= 0 {
		return c.Events[i]
	}
	return nil
}

// Target returns the target with a name, or nil if there is none or it was deleted.
func (c *Customer) Target(name string) *Target {
	if t := c.Targets[name]; t != nil && !t.Deleted {
		return t
	}
	return nil
}

// messages yields all messages of the customer, also those of deleted targets.
func (c *Customer) messages() iter.Seq2[*Target, *Message] {
	return func(yield func(*Target, *Message) bool) {
		for _, t := range ByName(c.Targets) {
			for _, m := range t.Messages {
				if !yield(t, m) {
					return
				}
			}
		}
	}
}

func (c *Customer) suspended() bool { return !c.SuspendedUntil.IsZero() }

// inStream reports whether the stream has the event now.
func (e *Event) inStream() bool {
	return e.SubmittedTo == "" && !e.Delayed && !e.Cancelled && e.RemovedAt.IsZero()
}

// Withdrawn reports whether nothing may send the event any more, unless it names a message.
func (e *Event) Withdrawn() bool { return e.WithdrawnBy.Platform || e.WithdrawnBy.Customer }

// Webhook reports whether Sealane sends to the target. The other targets fetch their events.
func (k Kind) Webhook() bool { return k == Endpoint || k == Destination }

// Has reports whether a message of the target meets a condition.
func (t *Target) Has(condition func(*Message) bool) bool {
	return slices.ContainsFunc(t.Messages, condition)
}

// where returns the messages of the target that meet a condition.
func (t *Target) where(condition func(*Message) bool) []*Message {
	return slices.DeleteFunc(slices.Clone(t.Messages), func(m *Message) bool { return !condition(m) })
}

func (m *Message) is(states ...State) bool { return slices.Contains(states, m.State) }

func (m *Message) inStream() bool { return m.State == InStream }

// Queued reports whether the message is in its target's queue, and has not ended.
func (m *Message) Queued() bool { return m.is(Waiting, Uncertain) }

// Pending reports whether the message may still be sent without anybody asking for it again.
func (m *Message) Pending() bool { return m.is(InStream, Waiting, Uncertain) }

// failure returns DeadLetter or Expired if the message has failed. Cancelling a replay brings the earlier failure back.
func (m *Message) failure() State {
	switch m.State {
	case DeadLetter, Expired:
		return m.State
	case Cancelled:
		return m.Earlier
	}
	return ""
}

func (m *Message) failed() bool { return m.failure() != "" }

// of returns the messages of an event that are the target's own, or can still be read.
func (t *Target) of(event string) []*Message {
	return t.where(func(m *Message) bool { return m.Event == event && !(m.Former && m.Gone) })
}

// Listed reports whether the message has an ID, and appears in lists.
func (m *Message) Listed() bool {
	return !m.Gone && m.is(Waiting, Uncertain, Delivered, DeadLetter, Expired, Cancelled)
}

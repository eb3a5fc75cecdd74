package catalog

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// The outbox publishes again the rows that a restore has lost. An undone change may have erased or cancelled such a
// row's event, and finds nothing of it in the restored cluster. So the change leaves marks, by which each lost row is
// judged.

// Mark says what an undone change does to the lost items of one subject. It holds unless the change was left out.
type Mark struct {
	Subject string `json:"-"`
	// After (inclusive) and Before (exclusive, 0 for none) bound when the item was accepted.
	After  policy.Time `json:"after,omitempty"`
	Before policy.Time `json:"before,omitempty"`
	// EventTypes is a selector, and DueAfter limits the mark to items with a later deliver_at.
	EventTypes string      `json:"event_types,omitempty"`
	DueAfter   policy.Time `json:"due_after,omitempty"`

	Effect MarkEffect `json:"effect,omitempty"`
	// DeliverAt and ExpireAt are as in command.Reschedule.
	DeliverAt policy.Time `json:"deliver_at,omitempty"`
	ExpireAt  policy.Time `json:"expire_at,omitempty"`
}

// MarkEffect is what a mark does to an item. The numbers are stored.
type MarkEffect uint8

// The effects of marks.
const (
	MarkStops       MarkEffect = 0
	MarkReschedules MarkEffect = 1
	// MarkDoubts is left by an erasure, and concerns the items without an ID, of which it may have erased any.
	MarkDoubts MarkEffect = 2
	// MarkDisowns is left by the reuse of a namespace's name. If that is left out, it stops the new owner's items.
	MarkDisowns MarkEffect = 3
)

// SubjectOfMessage is the subject of the marks on one message.
func SubjectOfMessage(id record.MessageID) string {
	return fmt.Sprintf("%d:%x", id.Shard(), id.Local())
}

// SubjectOfEntry is the subject of the marks on one event. key is the internal name of its stream.
func SubjectOfEntry(namespace, key string, id stream.EntryID) string {
	return SubjectOfTarget(namespace, key) + id.String()
}

// SubjectOfTarget is the subject of the marks on what was sent to a destination or a stream. The name EachDestination
// stands for each destination, and the empty name for the whole namespace. The empty namespace stands for each.
func SubjectOfTarget(namespace, name string) string {
	if stream.IsStream(name) {
		name = stream.Key(stream.Name(name), 1) // the two clusters may count the uses of a name differently
	}
	return namespace + "/" + name
}

// OutboxRequest begins the request ID of a reschedule that a row of the outbox has asked for. That leaves no mark,
// because the table has the row, and maybe a newer one which the mark would override.
const OutboxRequest = "outbox/"

// EachDestination is a name for SubjectOfTarget.
const EachDestination = "*"

func markKey(subject string, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(append([]byte{keyUndoneMark}, subject...), 0), number)
}

// LostSince returns the time from which a restore may have lost acknowledged writes. It is 0 if the cluster takes no
// lost rows, because it was never restored, or was resumed more than UndoneKept ago.
func LostSince(r Reader) (policy.Time, error) {
	u, err := GetUndone(r)
	return u.Since, err
}

// LostItem is an event or a message that the outbox brings again after a restore.
type LostItem struct {
	Namespace string
	Target    string // the name of a destination, or the internal name of a stream
	Shard     uint16 // of the event's partition
	// Message or Event is the ID that the former cluster has given. If the row has none, CreatedAt stands for its time.
	Message   record.MessageID
	Event     stream.EventID
	CreatedAt policy.Time
	EventType string
	// DeliverAt and ExpireAt are changed by JudgeLost if the item was rescheduled.
	DeliverAt, ExpireAt policy.Time
}

// Judgement names the changes that keep a lost item from being accepted. It is zero if there are none.
type Judgement struct {
	StoppedBy *UndoneChange // has erased, cancelled or deleted the item
	DoubtedBy *UndoneChange // is an erasure that may have covered the item, which has no ID
}

// JudgeLost applies the marks of the undone changes to a lost item.
func JudgeLost(r Reader, item *LostItem) (j Judgement, err error) {
	for _, subject := range item.subjects() {
		prefix := append(append([]byte{keyUndoneMark}, subject...), 0)
		err := r.Scan(prefix, record.PrefixEnd(prefix), false, func(key, value []byte) (bool, error) {
			mark, err := decode[Mark](key, value)
			if err != nil || !mark.selects(item) {
				return true, err
			}
			change, _, err := GetUndoneChange(r, binary.BigEndian.Uint64(key[len(prefix):]))
			switch {
			case (change.State == ChangeLeftOut) != (mark.Effect == MarkDisowns):
			case mark.Effect == MarkReschedules:
				item.DeliverAt = mark.DeliverAt
				item.ExpireAt = cmp.Or(mark.ExpireAt, item.ExpireAt)
			case mark.Effect != MarkDoubts:
				j = Judgement{StoppedBy: &change}
			case item.Message.IsZero() && item.Event.IsZero():
				j.DoubtedBy = &change
			}
			return j.StoppedBy == nil, err
		})
		if err != nil || j.StoppedBy != nil {
			return j, err
		}
	}
	return j, nil
}

// subjects lists where the item's marks may be. Its reschedules come first, because other marks look at its time.
func (item *LostItem) subjects() (subjects []string) {
	switch entry := item.Event.Entry(); {
	case !item.Message.IsZero():
		subjects = append(subjects, SubjectOfMessage(item.Message))
	case entry.IsGiven():
		// The log names a delayed publish by its message, whose ID has the time and the number of the event's.
		serial := [10]byte{record.SerialMarker, record.SerialMarker}
		binary.BigEndian.PutUint64(serial[2:], entry.Offset)
		millis := int64(item.Event.PublishedAt()) / int64(time.Millisecond)
		subjects = append(subjects, SubjectOfMessage(record.NewMessageID(0, item.Shard, millis, serial)))
	}
	if !item.Event.IsZero() {
		subjects = append(subjects, SubjectOfEntry(item.Namespace, item.Target, item.Event.Entry()))
	}
	if !stream.IsStream(item.Target) {
		subjects = append(subjects,
			SubjectOfTarget(item.Namespace, EachDestination), SubjectOfTarget("", EachDestination))
	}
	return append(subjects, SubjectOfTarget(item.Namespace, item.Target), SubjectOfTarget(item.Namespace, ""))
}

func (m *Mark) selects(item *LostItem) bool {
	at := item.CreatedAt
	if !item.Event.IsZero() {
		at = item.Event.PublishedAt()
	} else if !item.Message.IsZero() {
		at = policy.Time(item.Message.UnixMillis() * int64(time.Millisecond))
	}
	inTime := m.After <= at && (m.Before == 0 || at < m.Before) && (m.DueAfter == 0 || item.DeliverAt > m.DueAfter)
	return inTime && (m.EventTypes == "" || stream.Selects(m.EventTypes, item.EventType))
}

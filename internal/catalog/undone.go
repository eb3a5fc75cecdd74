package catalog

import (
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// A restore undoes the changes that came after its point, and interrupts the operations that were under way. It stores
// each of them as an UndoneChange, and the operation repeat_changes makes them again. The records of an earlier restore
// stay, and the numbers go on.

// The first bytes of the state keys for undone changes. The other state keys are listed with keyMeta.
const (
	keyUndone       byte = 0x64 // -> Undone
	keyUndoneChange byte = 0x65 // number -> UndoneChange
	keyUndoneMark   byte = 0x66 // subject, 0x00, number -> Mark
)

const (
	// UndoneKept is how long after the resume the undone changes are kept, and lost rows of the outbox are taken.
	UndoneKept = 30 * 24 * time.Hour
	// MaxSettled bounds the records that one command changes or removes.
	MaxSettled = 1000
)

// Undone describes what the restores of a cluster have undone.
type Undone struct {
	// Since is the time from which acknowledged writes may be missing.
	Since policy.Time `json:"since"`
	// Count is the number of the last change, and Waiting counts those that are neither repeated nor left out.
	Count   uint64 `json:"count,omitempty"`
	Waiting uint64 `json:"waiting,omitempty"`
	// Automatic says that the operator has chosen no earlier point, so that no change is a mistake.
	Automatic bool `json:"automatic,omitempty"`
	// Unknown describes the times of which the changes cannot be known.
	Unknown []string `json:"unknown,omitempty"`
}

// ChangeState says what has become of an undone change. The numbers are stored, and are those of the public API.
type ChangeState uint8

// The states of an undone change.
const (
	ChangeWaiting  ChangeState = 1
	ChangeRepeated ChangeState = 2
	ChangeLeftOut  ChangeState = 3
	ChangeNeedless ChangeState = 4 // it was tried, and found nothing to change
)

// UndoneChange is one change that a restore has undone.
type UndoneChange struct {
	Number uint64      `json:"number"`
	At     policy.Time `json:"at"`
	Actor  string      `json:"actor,omitempty"`
	// Kind and Of are for people to read. They have no URL and no secret.
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Of        string `json:"of"`

	State  ChangeState `json:"state"`
	Detail string      `json:"detail,omitempty"` // why it was left out, or what repeating it has left
	// Needs lists earlier changes, such as the creation of the namespace. If one is left out, so is this change.
	Needs []uint64 `json:"needs,omitempty"`
	// Doubtful says that the former cluster may have refused the change, which cannot be computed behind a gap.
	Doubtful bool `json:"doubtful,omitempty"`
	// Creates says that the change is the creation of a namespace, whose name must therefore be free.
	Creates bool `json:"creates,omitempty"`
	// Index is that of the change's entry in the former control group's log.
	Index uint64 `json:"index,omitempty"`
	// Operation is the ID of the operation that was registered to repeat the change.
	Operation string `json:"operation,omitempty"`

	// Command is the change as the control group's log has it, and ShardCommand as a shard's log has it. Before is a
	// command that would store the definition which Command has replaced. They may have encrypted secrets, and are
	// removed once the change is settled.
	Command      []byte `json:"command,omitempty"`
	ShardCommand []byte `json:"shard_command,omitempty"`
	Before       []byte `json:"before,omitempty"`
}

// GetUndone reads what the restores have undone. It is zero if there was none, or once it has been forgotten.
func GetUndone(r Reader) (Undone, error) {
	u, _, err := get[Undone](r, []byte{keyUndone})
	return u, err
}

// GetUndoneChange reads one change by its number.
func GetUndoneChange(r Reader, number uint64) (UndoneChange, bool, error) {
	return get[UndoneChange](r, sequenceKey(keyUndoneChange, number))
}

// UndoneChanges returns up to limit changes that follow the one with a number.
func UndoneChanges(r Reader, after uint64, limit int) ([]UndoneChange, error) {
	lower := sequenceKey(keyUndoneChange, after+1)
	return record.Collect(r, lower, []byte{keyUndoneChange + 1}, limit, decode[UndoneChange])
}

// Keep stores a change during a restore, with the marks that it leaves, and gives it the next number.
func (u *Undone) Keep(st State, c *UndoneChange, marks []Mark) error {
	u.Count++
	u.Waiting++
	c.Number = u.Count
	c.State = ChangeWaiting
	for _, mark := range marks {
		if err := put(st, markKey(mark.Subject, c.Number), mark); err != nil {
			return err
		}
	}
	return put(st, sequenceKey(keyUndoneChange, c.Number), c)
}

// Settle records what has become of a change, unless it is settled already. The caller stores u.
func (u *Undone) Settle(st State, number uint64, state ChangeState, detail string) error {
	c, _, err := GetUndoneChange(st, number)
	if err != nil || c.State != ChangeWaiting {
		return err
	}
	u.Waiting--
	c.State = state
	c.Detail = truncateDetail(detail)
	c.Command = nil
	c.ShardCommand = nil
	c.Before = nil
	return put(st, sequenceKey(keyUndoneChange, number), &c)
}

// SettleChanges settles the waiting changes with the numbers from From to Through.
type SettleChanges struct {
	From, Through uint64
	State         ChangeState
	Detail        string
}

// RepeatChange applies a command only while a change waits, so that a late proposal cannot overtake the next change.
// That repeats the change, unless the command registers an operation, which must end first.
type RepeatChange struct {
	Number  uint64
	Command Command
}

// ForgetUndone removes a page of what the restores have left. Its result is Changed until nothing is left.
type ForgetUndone struct{}

func (m *meta) requireUndoneChanges() error {
	if m.version.Has(rules.UndoneChanges) {
		return nil
	}
	return fmt.Errorf("%w: the command needs apply version %d", ErrUpgradeRequired, rules.UndoneChanges)
}

func (c *SettleChanges) apply(st State, m *meta) (Result, error) {
	u, err := GetUndone(st)
	if verdict := m.requireUndoneChanges(); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if c.Through > u.Count || c.Through-c.From >= MaxSettled || c.State <= ChangeWaiting || c.State > ChangeNeedless {
		return Result{Err: fmt.Errorf("%w: changes %d to %d cannot be settled", ErrInvalid, c.From, c.Through)}, nil
	}
	for number := c.From; number <= c.Through; number++ {
		if err := u.Settle(st, number, c.State, c.Detail); err != nil {
			return Result{}, err
		}
	}
	return Result{Changed: true}, put(st, []byte{keyUndone}, u)
}

func (c *RepeatChange) apply(st State, m *meta) (Result, error) {
	change, _, err := GetUndoneChange(st, c.Number)
	if verdict := m.requireUndoneChanges(); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if change.State != ChangeWaiting {
		return Result{Err: fmt.Errorf("%w: change %d does not wait", ErrStale, c.Number)}, nil
	}
	if op, ok := c.Command.(*RegisterOperation); ok {
		m.repeating = true
		r, err := op.apply(st, m)
		m.repeating = false
		if r.Err != nil || err != nil {
			return r, err
		}
		change.Operation = r.Operation.ID
		return r, put(st, sequenceKey(keyUndoneChange, c.Number), &change)
	}
	// Portal links, saved secrets and the outbox's rows know a namespace by the time and the index of its creation.
	clock, index := m.Clock, m.index
	m.Clock = change.At
	m.index = change.Index
	r, err := c.Command.apply(st, m)
	m.Clock = clock
	m.index = index
	if r.Err != nil || err != nil {
		return r, err
	}
	settle := &SettleChanges{From: c.Number, Through: c.Number, State: ChangeRepeated}
	if !r.Changed {
		settle.State = ChangeNeedless
	}
	_, err = settle.apply(st, m)
	return r, err
}

func (*ForgetUndone) apply(st State, m *meta) (Result, error) {
	if verdict := m.requireUndoneChanges(); verdict != nil {
		return Result{Err: verdict}, nil
	}
	// The first key is that of Undone, without which no lost row is taken, and so no mark is needed.
	keys, err := record.Keys(st, []byte{keyUndone}, []byte{keyUndoneMark + 1}, MaxSettled)
	return Result{Changed: len(keys) > 0}, errors.Join(err, deleteKeys(st, keys...))
}

// HasUndone reports whether ForgetUndone would remove anything.
func HasUndone(r Reader) (bool, error) {
	n, err := record.CountKeys(r, []byte{keyUndone}, []byte{keyUndoneMark + 1}, 1)
	return n > 0, err
}

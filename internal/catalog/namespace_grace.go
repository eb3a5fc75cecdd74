package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/policy"
)

// A grace is the period during which a deleted namespace is only suspended, and can be restored. The real deletion is
// registered when the grace ends, unless the namespace was restored before then.
//
// Graces are not measured by the wall clock, because a jump ahead would end them early. They have their own clock: the
// leader of the control group regularly proposes AgeGraces (a tick) with the time that has passed in its process, and
// the graces' clock is the sum of those times. So a grace also stands still while the cluster is down.

// keyGrace is the first byte of the state keys that index the graces: end on the graces' clock, name -> name.
const keyGrace byte = 0x62

const (
	// GraceTick is the longest time between two AgeGraces while a namespace has a grace.
	GraceTick = 10 * time.Minute
	// keptAfterRestore is how long a restored namespace's unread and undelivered data stays protected from retention.
	// Otherwise data that passed its retention limit during the grace would be removed before anybody could recover it.
	keptAfterRestore = 24 * time.Hour
	// gracesPerTick bounds the graces that one AgeGraces ends.
	gracesPerTick = 16
)

// Grace is the time for which a deleted namespace can be restored, or for which a restored one is still protected from
// retention.
type Grace struct {
	Deleted  Audit         `json:"deleted"`
	Restored Audit         `json:"restored,omitzero"`
	From     time.Duration `json:"from"` // on the graces' clock
	Length   time.Duration `json:"length"`
}

// graceClock measures the graces.
type graceClock struct {
	Lived time.Duration `json:"lived"`
	At    policy.Time   `json:"at"` // the control group's clock when Lived was last brought up to date
	// Restart is the value of Lived when the cluster was last resumed after a restore. Earlier graces count from it.
	Restart time.Duration `json:"restart,omitempty"`
}

// AgeGraces advances the graces' clock, and ends the graces that are over.
type AgeGraces struct {
	Elapsed time.Duration // on the proposer's monotonic clock, since its last AgeGraces
}

// Suspended reports whether the namespace was deleted with a grace, and can still be restored.
func (n Namespace) Suspended() bool { return n.Grace.Length > 0 && n.Grace.Restored.IsZero() }

func (c *graceClock) endOf(g *Grace) time.Duration { return max(g.From, c.Restart) + g.Length }

func graceKey(n *Namespace) []byte {
	return append(sequenceKey(keyGrace, uint64(n.Grace.From+n.Grace.Length)), n.Name...)
}

// GraceEnd returns the earliest time at which the grace of a namespace ends.
func GraceEnd(r Reader, n *Namespace) (policy.Time, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	return m.graceEnd(n), err
}

func (m *meta) graceEnd(n *Namespace) policy.Time {
	// At most one GraceTick of the time since the last AgeGraces counts towards the grace.
	counted := min(max(m.Graces.At, m.Clock.Add(-GraceTick)), m.Clock)
	return counted.Add(m.Graces.endOf(&n.Grace) - m.Graces.Lived)
}

// parseGraceKey splits a key of keyGrace or keyFormerEnd.
func parseGraceKey(key []byte) (end time.Duration, name string) {
	return time.Duration(binary.BigEndian.Uint64(key[1:])), string(key[1+8:])
}

// graceEnds returns the first end of a grace and that of a former namespace's record, as far as they exist.
func graceEnds(r Reader) (ends []time.Duration, err error) {
	for _, index := range []byte{keyGrace, keyFormerEnd} {
		first, err := firstKeys(r, []byte{index}, 1)
		if err != nil {
			return nil, err
		}
		for _, key := range first {
			end, _ := parseGraceKey(key)
			ends = append(ends, end)
		}
	}
	return ends, nil
}

// NextGrace returns how long after the last AgeGraces the next one is due. ok is false if nothing waits for the graces'
// clock.
func NextGrace(r Reader) (after time.Duration, ok bool, err error) {
	ends, err := graceEnds(r)
	if err != nil || len(ends) == 0 {
		return 0, false, err
	}
	m, _, err := get[meta](r, []byte{keyMeta})
	return min(slices.Min(ends)-m.Graces.Lived, GraceTick), true, err
}

// firstGraces returns up to limit namespaces with a grace, in the order of the index.
func firstGraces(r Reader, limit int) (all []Namespace, err error) {
	err = r.Scan([]byte{keyGrace}, []byte{keyGrace + 1}, false, func(_, name []byte) (bool, error) {
		n, _, err := GetNamespace(r, string(name))
		all = append(all, n)
		return len(all) < limit, err
	})
	return all, err
}

func (m *meta) errSuspended(n *Namespace) error {
	until := time.Unix(0, int64(m.graceEnd(n))).UTC().Format(time.RFC3339)
	return fmt.Errorf("%w: %q can be restored until %s, and its name stays taken; deleting it with `now` frees it",
		ErrNamespaceDeleted, n.Name, until)
}

// setGrace replaces the grace of a namespace, and stores the namespace. The zero Grace removes it.
func setGrace(st State, n *Namespace, g Grace) error {
	if n.Grace.Length > 0 {
		if err := st.Delete(graceKey(n)); err != nil {
			return err
		}
	}
	n.Grace = g
	if g.Length > 0 {
		if err := st.Set(graceKey(n), []byte(n.Name)); err != nil {
			return err
		}
	}
	return put(st, namespaceKey(n.Name), *n)
}

// startGraceClock returns the present time on the graces' clock, for a period that begins now.
func startGraceClock(r Reader, m *meta) (time.Duration, error) {
	others, err := graceEnds(r)
	if len(others) == 0 {
		m.Graces.At = m.Clock // the graces' clock does not tick while nothing waits for it
	}
	// The next AgeGraces also counts the time from the last tick until now, which must not shorten the period.
	return m.Graces.Lived + min(max(m.Clock.Sub(m.Graces.At), 0), GraceTick), err
}

// beginGrace gives a namespace a grace that starts now.
func beginGrace(st State, m *meta, n *Namespace, g Grace) (err error) {
	if g.From, err = startGraceClock(st, m); err != nil {
		return err
	}
	return setGrace(st, n, g)
}

func suspendNamespace(st State, m *meta, o *Operation, p *Pause) (verdict, err error) {
	n, ok, err := GetNamespace(st, p.Namespace)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return fmt.Errorf("%w: %q", ErrNamespaceNotFound, p.Namespace), nil
	case n.Name == DefaultNamespace || o.Params.Grace <= 0:
		return fmt.Errorf("%w: a suspension needs a grace, and another namespace than the default", ErrInvalid), nil
	case n.Suspended():
		return nil, nil // its grace goes on
	}
	p.Suspended = true
	p.Kept = true
	return nil, beginGrace(st, m, &n, Grace{Deleted: m.audit(o.Actor, o.Reason), Length: o.Params.Grace})
}

func restoreNamespace(st State, m *meta, o *Operation, p *Pause) (verdict, err error) {
	n, ok, err := GetNamespace(st, p.Namespace)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return fmt.Errorf("%w: %q; after its deletion, only a backup has it", ErrNamespaceNotFound, p.Namespace), nil
	case n.Deletion != "":
		return n.beingDeleted(), nil
	case !n.Suspended():
		return fmt.Errorf("%w: %q", ErrNotSuspended, n.Name), nil
	}
	p.Suspended = false
	restored := Grace{Deleted: n.Grace.Deleted, Restored: m.audit(o.Actor, o.Reason), Length: keptAfterRestore}
	return nil, beginGrace(st, m, &n, restored)
}

func (c *AgeGraces) apply(st State, m *meta) (Result, error) {
	// The control group's clock limits the step too, so that two leaders cannot both count the same time.
	m.Graces.Lived += max(min(c.Elapsed, m.Clock.Sub(m.Graces.At), GraceTick), 0)
	m.Graces.At = m.Clock
	if err := forgetFormer(st, m); err != nil {
		return Result{}, err
	}
	first, err := firstGraces(st, gracesPerTick)
	if err != nil {
		return Result{}, err
	}
	var out Result
	for i := range first {
		n := &first[i]
		switch g := n.Grace; {
		case g.From+g.Length > m.Graces.Lived:
			return out, nil
		case g.From < m.Graces.Restart:
			g.From = m.Graces.Restart
			err = setGrace(st, n, g)
		case n.Suspended():
			err = deleteSuspended(st, m, n, &out)
		default:
			err = endKeeping(st, m, n)
		}
		if err != nil {
			return Result{}, err
		}
		out.Changed = true
	}
	return out, nil
}

// deleteSuspended registers the deletion of a namespace whose grace is over, and adds its name to out.Deleted. While
// too many deletions are open, the namespace waits for a later tick.
func deleteSuspended(st State, m *meta, n *Namespace, out *Result) error {
	w := &controlops.Work{Kind: controlops.DeleteNamespace, Destination: n.Name}
	deletion := NewWorkOperation("", w, n.Grace.Deleted.Actor, n.Grace.Deleted.Reason)
	deletion.ID = fmt.Sprintf("/delete-%s-%d", n.Name, m.index)
	r, err := deletion.apply(st, m)
	if r.Changed {
		out.Deleted = append(out.Deleted, n.Name)
	}
	return err
}

// endKeeping lets retention treat a restored namespace like any other.
func endKeeping(st State, m *meta, n *Namespace) error {
	p, err := GetPause(st, n.Name)
	if err != nil {
		return err
	}
	p.Kept = false
	return errors.Join(savePause(st, m, p), setGrace(st, n, Grace{}))
}

// restartGraces starts every grace again after a restore of the cluster, and returns a note that names the suspended
// namespaces. Any of them may have been restored after the backup, and the operator needs time to repeat that here.
func restartGraces(st State, m *meta) (note string, err error) {
	if m.Graces.At == 0 {
		return "", nil
	}
	m.Graces.Restart = m.Graces.Lived
	m.Graces.At = m.Clock
	var names []string
	err = EachPause(st, func(p *Pause) {
		if p.Suspended {
			names = append(names, p.Namespace)
		}
	})
	if len(names) > 0 {
		const text = "the grace of each deleted namespace starts again (%d): %s"
		note = fmt.Sprintf(text, len(names), strings.Join(names, ", "))
	}
	return note, err
}

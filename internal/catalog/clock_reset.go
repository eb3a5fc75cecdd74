package catalog

import (
	"encoding/binary"

	"github.com/sealane/sealane/policy"
)

// SetClockBack is the control group's part of the operation ResetClock, and works like command.ResetClock. A reset
// takes two commands. The first has To set: it moves the group's clock back to To, if the clock is more than
// policy.ResetAbove ahead of To. The timestamps of later log entries are then ignored, because they may still carry the
// wrong time. The leader proposes the second command, without To, once its own stamps are set back. Stamps then count
// again.
type SetClockBack struct {
	// Order identifies the operation, so that a repeated command changes nothing.
	Order uint64
	To    policy.Time
}

// ClockReset describes the last reset of the control group's clock.
type ClockReset struct {
	Order uint64      `json:"order"`
	Index uint64      `json:"index"`
	From  policy.Time `json:"from"`
	To    policy.Time `json:"to"`
	// Fenced means that the timestamps of log entries are ignored, because they may still carry the wrong time.
	Fenced bool `json:"fenced,omitempty"`
}

// LastClockReset returns the last reset of the control group's clock, or the zero value if the clock was never set
// back.
func LastClockReset(r Reader) (ClockReset, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	return m.Reset, err
}

func (c *SetClockBack) apply(st State, m *meta) (Result, error) {
	switch {
	case c.To == 0 && m.Reset.Fenced:
		m.Reset.Fenced = false
		return Result{Changed: true}, nil
	case c.To <= 0 || m.Reset.Fenced || c.Order == m.Reset.Order || m.Clock.Sub(c.To) <= policy.ResetAbove:
		return Result{}, nil
	}
	m.Reset = ClockReset{Order: c.Order, Index: m.index, From: m.Clock, To: c.To, Fenced: true}
	m.Clock = c.To
	if err := rewindOpenOperations(st, m); err != nil {
		return Result{}, err
	}
	if err := rewindInvitations(st, m); err != nil {
		return Result{}, err
	}
	if err := rewindFormer(st, m); err != nil {
		return Result{}, err
	}
	return Result{Changed: true}, rewindDeletedNames(st, m)
}

// rewindInvitations moves the expiry of every invitation back as far as the clock was set back. Otherwise a token would
// stay valid until the clock reached the wrong time again.
func rewindInvitations(st State, m *meta) error {
	all, err := GetInvitations(st)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return nil
	}
	for i := range all {
		all[i].Expires = all[i].Expires.Add(m.Reset.To.Sub(m.Reset.From))
	}
	return put(st, []byte{keyInvitations}, all)
}

// rewindOpenOperations moves the registration time of open cluster operations back to the new clock, so that their time
// limits count from the reset.
func rewindOpenOperations(st State, m *meta) error {
	open, err := OpenOperations(st)
	if err != nil {
		return err
	}
	for i := range open {
		if o := &open[i]; o.Work == nil && o.RegisteredAt > m.Clock {
			o.RegisteredAt = m.Clock
			if _, err := saveOperation(st, m, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// rewindDeletedNames moves the deletion times of namespaces back to the new clock. Otherwise a deleted namespace's name
// would be refused until the clock reached the wrong time again.
func rewindDeletedNames(st State, m *meta) error {
	var ahead []string
	err := st.Scan([]byte{keyDeletedAt}, []byte{keyDeletedAt + 1}, false, func(k, v []byte) (bool, error) {
		at, err := decodeDeletedAt(v)
		if at > m.Clock {
			ahead = append(ahead, string(k))
		}
		return true, err
	})
	if err != nil {
		return err
	}
	for _, key := range ahead {
		if err := st.Set([]byte(key), binary.BigEndian.AppendUint64(nil, uint64(m.Clock))); err != nil {
			return err
		}
	}
	return nil
}

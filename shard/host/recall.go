package host

import (
	"slices"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The log cannot tell an attempt that was committed early from one that is being sent, and would say that it is too
// late to cancel its message. So the leader withdraws such attempts before it proposes a command that is to stop them.

// recall is a command that waits until the log has the outcomes of the attempts that were withdrawn for it.
type recall struct {
	claims  []*claim
	propose func()
}

// CommitsEarly reports whether any attempt is committed early. If none is, no command needs Recall.
func (h *Host) CommitsEarly() bool { return h.commitsEarly.Load() }

// Recall withdraws the unsent attempts of the messages that a command cancels, reschedules or erases. It calls propose,
// which must not block, once the log has their outcomes or the term has ended.
func (h *Host) Recall(cmd command.Command, propose func()) {
	begin := func() {
		r := recall{propose: propose}
		concerns := h.concernedBy(cmd)
		for _, c := range h.early {
			if h.isEarly(c) && concerns(c) {
				c.recalled = true
				r.claims = append(r.claims, c)
			}
		}
		h.recalls = append(h.recalls, r)
	}
	if !h.inbox.put(message{call: begin}) {
		propose()
	}
}

// concernedBy returns the test for the claims that a command stops. An operation has many steps, so the lanes that it
// names also make no new such claims for a while.
func (h *Host) concernedBy(cmd command.Command) func(*claim) bool {
	switch cmd := cmd.(type) {
	case *command.Cancel:
		return func(c *claim) bool { return c.admit.ID == cmd.ID }
	case *command.Reschedule:
		return func(c *claim) bool { return c.admit.ID == cmd.ID }
	case *command.ControlStep:
		if cmd.DryRun || cmd.Action != record.ActionCancel && cmd.Action != record.ActionErase {
			break
		}
		return func(c *claim) bool {
			l := c.target.lane
			named := cmd.Action == record.ActionErase || cmd.Selection.Destination == l.name.Destination
			if named && cmd.Namespace == l.name.Namespace {
				l.recalledUntil = h.mono + earlyWait
				return true
			}
			return false
		}
	}
	return func(*claim) bool { return false }
}

// endRecalls proposes the commands that need wait no longer.
func (h *Host) endRecalls() {
	h.recalls = slices.DeleteFunc(h.recalls, func(r recall) bool {
		if h.leading != 0 && slices.ContainsFunc(r.claims, h.isEarly) {
			return false
		}
		r.propose()
		return true
	})
}

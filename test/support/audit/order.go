package audit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// orderedMessage is what the audit keeps of a message with an ordering key.
type orderedMessage struct {
	id       string
	due      time.Time
	index    uint64
	sequence uint64 // of the client stream that submitted it without a deliver_at, or 0
	item     int    // its place in that stream
	taken    int    // the index of its first request that took effect, or -1
	moved    bool   // a reschedule or a replay has given it another place
	givenUp  bool   // it is a dead letter that may still arrive
	marked   bool   // it may overtake an earlier, abandoned UNKNOWN attempt (order_after_unknown)
}

// addOrdered notes a message's place behind its ordering key. submit may be nil.
func (a *auditor) addOrdered(m *sealanev1.Message, submit *Submitted) {
	if m.OrderingKey == "" {
		return
	}
	o := orderedMessage{id: m.Id, due: m.AcceptedAt.AsTime(), taken: -1, moved: len(m.Generations) > 1}
	o.index = a.report.position(m.Id, m.AcceptedPosition).Index
	if m.DeliverAt.AsTime().After(o.due) {
		o.due = m.DeliverAt.AsTime()
	}
	if submit != nil && m.DeliverAt == nil {
		o.sequence, o.item = submit.Sequence, submit.Item
	}
	queue := m.Destination + "/" + m.OrderingKey
	for _, g := range m.Generations {
		o.givenUp = g.State == sealanev1.GenerationState_DEAD_LETTERED && g.PossibleDuplicate
		o.marked = o.marked || g.OrderAfterUnknown
		// Repeated requests of an UNKNOWN attempt may arrive late, so only the first one taken counts.
		for _, i := range a.requests[webhookID(m.Id, g.Number)] {
			if q := a.Requests[i]; q.Took && o.taken < 0 && !a.mayLack(q.At) {
				o.taken = i
				queue += " " + q.Place["partition"] // a key moves when a broker adds a partition
			}
		}
	}
	queue = strings.TrimSpace(queue)
	a.ordered[queue] = append(a.ordered[queue], o)
}

// checkOrder requires that the messages of an ordering key are in the log as their client stream sent them, and that the
// receiver took none before one that precedes it by (deliver_at, position).
func (a *auditor) checkOrder() {
	for queue, list := range a.ordered {
		slices.SortFunc(list, func(x, y orderedMessage) int {
			return cmp.Or(x.compare(y), cmp.Compare(x.item, y.item), cmp.Compare(x.id, y.id))
		})
		for i, ahead := range list {
			if j := slices.IndexFunc(list[i:], func(m orderedMessage) bool { return m.sentBefore(ahead) }); j > 0 {
				a.report.disorder("%s: %s was accepted before %s", queue, ahead.id, list[i+j].id)
			}
			if id := overtaker(list[i:]); id != "" {
				a.report.disorder("%s: %s was taken before %s", queue, id, ahead.id)
			}
		}
	}
}

// overtaker returns the ID of a message that was taken before the head of a queue, although it had to wait for it.
func overtaker(queue []orderedMessage) string {
	head, behind := queue[0], queue[1:]
	for _, m := range behind {
		if m.taken < 0 || m.taken > head.taken || m.marked || m.moved || head.moved {
			continue
		}
		// The request of an abandoned message may arrive at any time, and only the next message is marked for that. The
		// ledger does not show the order within a log entry, so any message of the same entry may be the marked one.
		sameEntry := m.compare(head) == 0
		marked := behind[0].marked || sameEntry && slices.ContainsFunc(queue, func(m orderedMessage) bool { return m.marked })
		if announced := head.givenUp && marked; !announced && (!sameEntry || head.sentBefore(m)) {
			return m.id
		}
	}
	return ""
}

// sentBefore reports whether one client stream sent m before other.
func (m orderedMessage) sentBefore(other orderedMessage) bool {
	return m.sequence != 0 && m.sequence == other.sequence && m.item < other.item
}

// compare orders by (deliver_at, position). Messages of one log entry are equal here.
func (m orderedMessage) compare(other orderedMessage) int {
	return cmp.Or(m.due.Compare(other.due), cmp.Compare(m.index, other.index))
}

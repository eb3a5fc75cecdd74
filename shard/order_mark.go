package shard

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
)

// While nothing waits under an ordering key, order_after_unknown lives in a head record that names a terminal
// generation: the mark's anchor. The record goes with its anchor at the latest, so retention bounds the number of marks.
// The anchor is the generation that was given up last. A mark from version 7 does not say which one that was, and is
// anchored to its last holder.

// causeState says what a marked head record knows of the generation that was given up.
type causeState uint8

// Numbers are part of the state format.
const (
	causeUnknown causeState = 0
	causeOpen    causeState = 1 // orderHead.cause names it
	causeClosed  causeState = 2 // it was resolved or removed, so the mark ends when the queue is empty
)

// givenUp reports whether the generation ended while it might still take effect.
func (g *Generation) givenUp() bool {
	return g.OpenUnknown > 0 && (g.State == StateDeadLettered || g.mayArriveAgain)
}

// noteLateArrival is called for a head that has ended. If a retry delivered it, its unknown attempt may still arrive
// after the next message, which is then marked as if the head had been given up.
func (t *tx) noteLateArrival(g *Generation) error {
	if g.State != StateDelivered || g.OpenUnknown == 0 || !t.follows(rules.OrderedAtLeastOnce) {
		return nil
	}
	d, err := t.pinned(g)
	g.mayArriveAgain = err == nil && d.Uncertainty.ReceiverDedupWindow == 0
	return err
}

// passesMarkOn reports whether the generation had the mark and ended without being delivered.
func (g *Generation) passesMarkOn() bool {
	return g.OrderAfterUnknown && g.State.Terminal() && g.State != StateDelivered
}

// noteCause records the generation that h names as the cause of the mark, if it was given up.
func (t *tx) noteCause(h *orderHead, g *Generation) {
	if g.givenUp() && t.follows(rules.OrderMarkSurvivesCancel) {
		h.causeState, h.cause = causeOpen, h.ref
	}
}

// releaseKey ends a key whose head g has left with nothing behind it, and keeps the mark if the next message needs it.
func (t *tx) releaseKey(m *Message, h *orderHead, g *Generation) error {
	survives := t.follows(rules.OrderMarkSurvivesCancel) && g.passesMarkOn() && h.causeState != causeClosed
	if !g.givenUp() && !survives {
		return t.st.Delete(orderHeadKey(m))
	}
	anchor := h.ref
	if h.causeState == causeOpen {
		anchor = h.cause
	}
	return t.saveOrderHead(m, &orderHead{ref: anchor, afterUnknown: true})
}

// markResolved is called when the last UNKNOWN attempt of a terminal generation is resolved.
func (t *tx) markResolved(ref Ref, g *Generation) error {
	if !g.Ordered || g.State != StateDeadLettered && !g.mayArriveAgain {
		return nil
	}
	if t.follows(rules.OrderMarkSurvivesCancel) && g.passesMarkOn() && !g.Reached {
		return nil // it never arrived, so the mark that it had from an earlier generation stays
	}
	m, err := t.message(ref.ID)
	if err != nil {
		return err
	}
	if m == nil {
		return fmt.Errorf("%w: message %s is missing", ErrCorrupt, ref.ID)
	}
	return t.dropAnchor(m, ref)
}

// markRemoved is called when retention or a purge removes a generation.
func (t *tx) markRemoved(m *Message, g *Generation) error {
	if g.Ordered && (g.givenUp() || t.follows(rules.OrderMarkSurvivesCancel) && g.passesMarkOn()) {
		return t.dropAnchor(m, Ref{m.ID, g.Number})
	}
	return nil
}

// dropAnchor ends whatever the key's record says about a terminal generation.
func (t *tx) dropAnchor(m *Message, ref Ref) error {
	h, err := t.loadOrderHead(m)
	switch {
	case err != nil || h == nil:
		return err
	case h.ref == ref:
		return t.st.Delete(orderHeadKey(m))
	case h.cause == ref:
		h.causeState, h.cause = causeClosed, Ref{}
		return t.saveOrderHead(m, h)
	}
	return nil
}

package messages

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/stream"
)

// historyPrinter prints the history of one message. It only puts the node's response into words.
type historyPrinter struct {
	w     io.Writer
	now   time.Time
	m     *sealanev1.Message
	app   *cli.App // completes suggested commands
	probe string   // when the receiver is next probed, or ""

	verbose cli.Verbosity

	destinationDeleted bool
	groupDeleted       bool
	versions           []string // the newer versions of a delayed publish
}

func (s *historyPrinter) line(format string, args ...any) { fmt.Fprintf(s.w, format+"\n", args...) }

func (s *historyPrinter) printHistory() {
	m := s.m
	if m.GetTombstone() != nil {
		s.removed()
		return
	}
	delayed := stream.IsStream(m.GetDestination())
	if delayed {
		s.line("%s, a delayed publish to stream %s", m.GetId(), m.GetStream())
	} else {
		s.line("%s to %s%s", m.GetId(), cli.Printable(m.GetDestination()),
			s.verbose.Detail(" (version %d)", m.GetDestinationVersion()))
	}
	printOrigin(s.line, m.GetStream(), m.GetEntryId(), m.GetSubscription())
	if id := m.GetEventId(); id != "" && id != m.GetId() {
		s.line("  event      %s", id)
	}
	if t := m.GetEventType(); t != "" {
		s.line("  event type %s", cli.Printable(t+cli.Prefixed(", and the versions ", strings.Join(s.versions, ", "))))
	}
	s.line("  state      %s: %s", m.GetState(), stateText(m))
	if m.GetReason() > sealanev1.TerminalReason_PUBLISHED { // an ordinary delivery needs no reason
		s.line("  why        %s", endingText(m.GetReason(), s.verbose))
	}
	if w := m.GetWaiting(); w != nil {
		s.line("  waiting    %s", cli.WaitText(w.GetExplanation(), w))
	}
	if m.GetPossibleDuplicate() && m.GetHadReceiverError() {
		s.line("  duplicate  possible: it was sent again after an error, before which the receiver may have acted")
	} else if m.GetPossibleDuplicate() {
		s.line("  duplicate  possible: the receiver may have got it more often than the attempts show")
	}
	s.line("  accepted   %s, %s%s", cli.Time(m.GetAcceptedAt()),
		cli.Count(m.GetPayloadSize(), "byte"), cli.Prefixed(", ", cli.Printable(m.GetContentType())))
	if at := m.GetErasedAt(); at != nil {
		s.line("  payload    erased %s, so the message cannot be replayed", cli.Time(at))
	} else if at := m.GetPayloadRemovedAt(); at != nil && !delayed {
		s.line("  payload    removed %s by payload_retention, so the message cannot be replayed", cli.Time(at))
	}
	if k := m.GetIdempotencyKey(); k != "" {
		s.line("  key        %s", cli.Printable(k))
	}
	if k := m.GetOrderingKey(); k != "" {
		s.line("  order      one after the other under %s", cli.Printable(k))
	}
	for _, g := range m.GetGenerations() {
		s.generation(g)
	}
	s.line("")
	s.next()
	for i, text := range remedies(m.GetWaiting(), m.GetDestination(), lastErrorClass(m)) {
		s.line("%-5s %s", cli.FirstLabel(i, "Try:"), text)
	}
	s.safe()
}

// removed prints what is still known of a message that was purged or trimmed. The attempts of all its generations are
// gone, so nothing can prove that the receiver does not have it.
func (s *historyPrinter) removed() {
	t, state := s.m.GetTombstone(), s.m.GetState()
	s.line("%s was removed; its payload and its attempts are gone, this record stays", s.m.GetId())
	s.line("  removed    %s (%s%s)", cli.Time(t.GetRemovedAt()), t.GetReason(), cli.By(cli.Printable(t.GetActor())))
	if state != sealanev1.GenerationState_STATE_UNSPECIFIED {
		s.line("  was        %s", state)
	}
	if n := t.GetAttemptsUnknown(); n > 0 {
		s.line("  unknown    %s: nobody could tell whether the receiver has it", cli.Count(n, "attempt"))
	}
	s.line("")
	if state == sealanev1.GenerationState_DELIVERED {
		s.line("The receiver has it: nothing needs to be done.")
		return
	}
	s.line("Not safe without looking: submitting it again. The receiver may have it already; "+
		"look for an id that begins with %s.", s.m.GetId())
}

func (s *historyPrinter) generation(g *sealanev1.Generation) {
	several := len(s.m.GetGenerations()) > 1
	if several || bool(s.verbose) {
		s.line("")
		s.line("%s %s%s%s", explain(originMeans, g.GetOrigin()), cli.Time(g.GetCreatedAt()),
			cli.Prefixed(" by the request ", cli.Printable(g.GetOriginId())),
			s.verbose.Detail(": generation %d; %d of %d attempts count towards retry.max_attempts", g.GetNumber(),
				g.GetAttemptsCounted(), g.GetAttemptsAdmitted()))
	}
	if d := g.GetDeliverAt(); d != nil && d.AsTime().After(g.GetCreatedAt().AsTime()) {
		s.line("  not before %s", cli.Time(d))
	}
	if from := g.GetRepinnedFromVersion(); from != 0 {
		s.line("  moved      %s from version %d to %d of its destination", cli.Time(g.GetRepinnedAt()),
			from, g.GetDestinationVersion())
	}
	if g.GetOrderAfterUnknown() {
		s.line("  a message ahead of it under the same key ended while one of its attempts was unknown")
	}
	s.ledger(g.GetAttempts())
	if e := g.GetLaneError(); e != nil {
		s.line("  held back  %s%s", cli.Printable(failure.Text(e.GetErrorClass())+cli.Prefixed(": ", e.GetDetail())),
			s.verbose.Detail(" (%s)", cli.Printable(e.GetErrorClass())))
	}
	if e := g.GetEndedAt(); e != nil {
		why := ""
		if several || bool(s.verbose) {
			why = ": " + endingText(g.GetReason(), s.verbose)
		}
		s.line("  ended      %s%s%s", cli.Time(e), why, cli.By(g.GetGivenUpBy()))
	}
}

// current returns the newest generation that is kept, or nil if the message was removed.
func (s *historyPrinter) current() *sealanev1.Generation {
	if gs := s.m.GetGenerations(); len(gs) > 0 {
		return gs[len(gs)-1]
	}
	return nil
}

// next prints what will happen to the message without an operator, when, and why at that time.
func (s *historyPrinter) next() {
	g := s.current()
	switch {
	case cli.IsUnknown(s.m.GetState()):
		s.line("Next: a newer CLI can tell.")
	case g == nil || terminal(s.m.GetState()):
		s.line("Next: nothing; the message has ended.")
	case g.GetAttemptsInFlight() > 0:
		s.line("Next: the answer to the attempt in flight decides.")
	case g.GetNextAttemptAt() != nil && !g.GetNextAttemptAt().AsTime().After(s.now):
		s.line("Next: %s, as soon as it can be sent. It has been due since %s.", explain(workNext, g.GetNextWork()),
			cli.Time(g.GetNextAttemptAt()))
	case g.GetDeadline() != nil && g.GetNextAttemptAt().AsTime().After(g.GetDeadline().AsTime()):
		s.line("Next: its time runs out before the next attempt, which would be due %s.",
			cli.Time(g.GetNextAttemptAt()))
	case g.GetNextAttemptAt() != nil:
		due := g.GetNextAttemptAt()
		s.line("Next: %s %s (in %s), because of %s.", explain(workNext, g.GetNextWork()), cli.Time(due),
			cli.Duration(due.AsTime().Sub(s.now)), explain(nextMeans, g.GetNextAttemptReason()))
	case s.probe != "":
		s.line("Next: the receiver is %s. Its answer may settle the message without an operator.", s.probe)
	case s.m.GetState() == sealanev1.GenerationState_UNCERTAIN:
		s.line("Next: nothing by itself. It stays as it is until evidence comes or an operator decides; " +
			"time decides nothing.")
	default:
		s.line("Next: no attempt is planned.")
	}
	if g != nil && !terminal(s.m.GetState()) && g.GetDeadline() != nil {
		s.line("      No attempt begins after %s (%s).", cli.Time(g.GetDeadline()),
			explain(deadlineMeans, g.GetDeadlineReason()))
	}
}

// safe prints which actions an operator can take without risking a duplicate. It suggests a replay with the newest
// destination version, since fixing the cause of a failure often creates a new version.
func (s *historyPrinter) safe() {
	id := s.m.GetId()
	switch state := s.m.GetState(); state {
	case sealanev1.GenerationState_SCHEDULED, sealanev1.GenerationState_RETRY_WAIT:
		if isDoubtful(s.m) {
			s.line("Safe: cancel it to prevent a further request. The receiver may already have it.")
		} else {
			s.line("Safe: cancel or reschedule it: no request with it has been accepted by the receiver.")
		}
		s.line("      %s", s.app.Suggest(`sealane message cancel %s`, id))
	case sealanev1.GenerationState_IN_FLIGHT:
		s.line("Safe: wait. A cancel comes too late, and submitting it again could deliver it twice.")
	case sealanev1.GenerationState_UNCERTAIN:
		if s.current().GetNextAttemptAt() != nil {
			s.line("Safe: wait. It is sent again by itself, so the receiver may get it twice.")
			return
		}
		s.line("Safe: look for %s at the receiver, then tell Sealane what you saw:", receiverKey(id, s.m))
		s.line("      %s", s.app.Suggest(`sealane uncertain resolve %s --verdict delivered --reason "..."`, id))
		s.line("      or with --verdict not-delivered, if it is not there,")
		s.line("      %s", cannotArriveLate)
		s.line("Not safe without looking: --verdict retry, or a new submit. The receiver could get it twice.")
	case sealanev1.GenerationState_DELIVERED:
		s.line("Safe: nothing needs to be done.")
	default:
		replay := (state != sealanev1.GenerationState_CANCELLED || s.endedBefore()) &&
			s.m.GetPayloadRemovedAt() == nil && !s.groupDeleted
		if s.groupDeleted {
			owner := "consumer group was deleted, and a new group"
			if stream.IsStream(s.m.GetDestination()) {
				owner = "stream was deleted, and a new stream"
			}
			s.line("Its %s of that name does not inherit its messages.", owner)
		}
		if s.destinationDeleted && s.m.GetErasedAt() == nil {
			s.line("Its destination was deleted. Nothing can be sent until you apply %s again.",
				cli.Printable(s.m.GetDestination()))
		} else if replay && s.m.GetReason() == sealanev1.TerminalReason_LANE_CLOSED {
			s.line("If a replay is refused because the destination is still closed, delete that and apply it again.")
		}
		if replay {
			s.noteExpireAt()
		}
		replayDuplicate := `sealane deadletter replay %s --version latest --allow-duplicate --reason "..."`
		if s.m.GetHadReceiverError() && !s.mayHaveArrived() && s.m.GetEarlierDeliveryAt() == nil {
			replayDuplicate = `sealane deadletter replay %s --version latest --reason "..."`
		}
		switch risk := isDoubtful(s.m) || s.mayHaveArrived(); {
		case s.m.GetErasedAt() != nil:
			s.line("Nothing can be done: its entry was erased.")
		case s.m.GetWithdrawnAt() != nil && replay:
			s.line("Its event is withdrawn, so only a replay by this message's ID still sends it.")
		case s.m.GetWithdrawnAt() != nil:
			s.line("Its event is withdrawn, and this message cannot be replayed.")
		case s.m.GetEarlierDeliveryAt() != nil:
			s.line("Safe: nothing needs to be done. The receiver has it from before the resend.")
			if replay {
				s.line("      To send it once more: %s", s.app.Suggest(replayDuplicate, id))
			}
		case s.m.GetCoveredBy() != "":
			s.line(coveredText, s.m.GetCoveredBy())
		case risk:
			s.line("Not safe without looking: sending it again. The receiver may have it already; look for %s.",
				receiverKey(id, s.m))
			if replay {
				s.line("      If it is not there: %s", s.app.Suggest(replayDuplicate, id))
			}
		case replay:
			advice := "Safe: sending it again once the cause is mended."
			if s.current().GetExpireAt() != nil {
				advice = "Safe only before that time: sending it again."
			}
			s.line("%s Every attempt is known not to have been accepted.", advice)
			s.line("      %s", s.app.Suggest(`sealane deadletter replay %s --version latest --reason "..."`, id))
		case s.m.GetStream() != "":
			s.line("It cannot be replayed. Publishing the entry again would reach every subscription of the stream.")
		default:
			s.line("Safe: submitting it again as a new message. Every attempt is known not to have been accepted.")
		}
	}
}

// noteExpireAt says what a replay by ID does with the message's expire_at, if it has one.
func (s *historyPrinter) noteExpireAt() {
	switch at := s.current().GetExpireAt(); {
	case at == nil:
	case s.m.GetState() == sealanev1.GenerationState_EXPIRED:
		s.line("Its sender wanted no attempt after %s. A replay by its ID sends it even after that.", cli.Time(at))
	default:
		s.line("Its sender wanted no attempt after %s.", cli.Time(at))
		s.line("A later replay needs --ignore-expire-at.")
	}
}

// endedBefore reports whether any generation failed or was delivered. If so, a later cancel ended only a replay, and
// the message can be replayed again.
func (s *historyPrinter) endedBefore() bool {
	return slices.ContainsFunc(s.m.GetGenerations(), func(g *sealanev1.Generation) bool {
		state := g.GetState()
		return state == sealanev1.GenerationState_DEAD_LETTERED || state == sealanev1.GenerationState_EXPIRED ||
			state == sealanev1.GenerationState_DELIVERED
	})
}

// mayHaveArrived reports whether any attempt of any generation was published or is unknown.
func (s *historyPrinter) mayHaveArrived() bool {
	for _, g := range s.m.GetGenerations() {
		for _, t := range g.GetAttempts() {
			e := t.GetSideEffect()
			if e != sealanev1.SideEffect_NOT_PUBLISHED && e != sealanev1.SideEffect_RECEIVER_ERROR {
				return true
			}
		}
	}
	return s.m.GetTrimmedUnknownAttempts() > 0
}

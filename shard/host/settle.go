package host

import (
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// settler gets the outcomes of attempts into the log. An outcome that is lost turns a known result into UNKNOWN, so the
// settler proposes each outcome until the log gives a verdict, even after this process has stopped leading. That is
// safe because applying an outcome twice changes nothing. The outcomes of one turn share a vector, and all refused
// outcomes share one backoff.
//
// The loop goroutine owns the settler. Unlike the timers and the windows, it keeps its state when a term ends.
type settler struct {
	loop    *loopState
	log     proposer
	settled func(*settlement) // called for each settlement that has its verdict

	outbox  []*settlement // outcomes that the next flush proposes
	refused []*settlement // outcomes that the log did not take, to be proposed again at retryAt
	retryAt time.Duration // mono time at which the backoff ends
	pause   time.Duration // the current backoff; 0 after a verdict
}

// settlement is one outcome on its way to the log.
type settlement struct {
	cmd    command.RecordOutcome
	export bool   // the attempt exported a dead letter
	claim  *claim // nil for an attempt of another process
	class  Class  // says how long the log may delay the outcome
}

func (s *settlement) command() command.Command {
	if !s.export {
		return &s.cmd
	}
	c := &s.cmd
	return &command.ExportOutcome{ID: c.ID, Generation: c.Generation, Attempt: c.Attempt, Outcome: c.Outcome}
}

// add queues an outcome of one of this process's attempts. The first settlement is part of the claim, which saves an
// allocation per message.
func (st *settler) add(c *claim, o record.Outcome) {
	s := &c.settle
	if s.claim != nil {
		s = &settlement{} // the request was overdue, and its UNKNOWN may still be in the log
	}
	c.settleBy = max(c.expires, st.loop.mono) + settleGrace
	s.claim = c
	s.export = c.export
	s.class = c.outcomeClass(&o)
	s.cmd = command.RecordOutcome{ID: c.admit.ID, Generation: c.admit.Generation, Attempt: c.admit.Attempt, Outcome: o}
	st.outbox = append(st.outbox, s)
}

// addLost queues the outcome that recovery has decided for an attempt whose sender will not report.
func (st *settler) addLost(key attemptKey, o record.Outcome) {
	cmd := command.RecordOutcome{ID: key.ref.ID, Generation: key.ref.Generation, Attempt: key.attempt, Outcome: o}
	st.outbox = append(st.outbox, &settlement{cmd: cmd, export: key.export, class: ClassEngine})
}

// next returns the mono time at which refused outcomes are proposed again.
func (st *settler) next() time.Duration {
	if len(st.refused) == 0 {
		return never
	}
	return st.retryAt
}

// flush proposes the queued outcomes, and the refused ones if their backoff has passed.
func (st *settler) flush() {
	if len(st.refused) > 0 && st.loop.mono >= st.retryAt {
		st.outbox = append(st.outbox, st.refused...)
		st.refused = nil
	}
	for len(st.outbox) > 0 {
		n := min(len(st.outbox), maxVector)
		batch := st.outbox[:n:n]
		st.outbox = st.outbox[n:]
		st.propose(batch)
	}
	st.outbox = nil
}

// propose proposes one vector of outcomes. The vector has the class of its most urgent outcome.
func (st *settler) propose(batch []*settlement) {
	cmds := make([]command.Command, len(batch))
	class := ClassDeferred
	for i, s := range batch {
		cmds[i] = s.command()
		class = min(class, s.class)
	}
	term := st.loop.leading
	done := func(results []command.Result, err error) { st.answered(batch, term, results, err) }
	st.log.propose(cmds, class, done)
}

// answered handles the log's answer to a vector. Any verdict ends a settlement, even a rejection, which means that the
// attempt was trimmed or never admitted. Without verdicts, the vector is proposed again after the backoff.
func (st *settler) answered(batch []*settlement, term uint64, results []command.Result, err error) {
	if err != nil {
		if st.loop.mono >= st.retryAt { // the backoff grows once per round, however many vectors were refused
			st.pause = backoff.Next(st.pause, minProposePause, maxProposePause)
			st.retryAt = st.loop.mono + st.pause
		}
		if st.loop.leading != term {
			batch = ownOnly(batch)
		}
		st.refused = append(st.refused, batch...)
		return
	}
	st.pause = 0
	for i, s := range batch {
		st.loop.observeClock(results[i].At)
		st.settled(s)
	}
}

// endTerm drops the outcomes that recovery decided, because the next leader decides them again. It also ends the
// backoff, because the next leader waits only a limited time for the outcomes of this process.
func (st *settler) endTerm() {
	st.outbox = ownOnly(st.outbox)
	st.refused = ownOnly(st.refused)
	st.pause = 0
	st.retryAt = 0
}

// ownOnly returns the settlements that belong to a claim of this process.
func ownOnly(batch []*settlement) []*settlement {
	var own []*settlement
	for _, s := range batch {
		if s.claim != nil {
			own = append(own, s)
		}
	}
	return own
}

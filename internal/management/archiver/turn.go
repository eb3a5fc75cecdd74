package archiver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/location"
	"github.com/sealane/sealane/internal/base/wait"
)

// The turn to write goes to the node with the lowest ID that is not failing, and stays there while that node makes
// progress. The turn is not a lock, and only makes two concurrent writers rare. A writer that finds a round's name
// already taken reads the location again.

const (
	// stepEvery is about how often a node checks whether it has the turn.
	stepEvery = time.Second
	// checkEvery is how often a node compares the location with what it believes.
	checkEvery = time.Minute
	// promptWithin is how fast the location must answer this node before it takes the turn from a stalled writer.
	promptWithin = 2 * time.Second
	// finishWithin bounds the last round of a node that stops.
	finishWithin = 3 * time.Second
)

// writer is the state of the goroutine that writes the archive, or waits for its turn to do so.
type writer struct {
	*Archiver
	location location.Folder  // nil while there is no connection
	archive  *archive.Archive // in location

	started  time.Time
	writing  bool
	failure  error
	loggedAt time.Time // when a failure was last logged
	due      time.Time // of the next round, or of the next try after a failure

	head       *archive.Round // the newest round; nil if a chain has to begin
	loadedAt   time.Time      // when head was last read from the location; zero if it must be read now
	lastChain  uint64         // the highest chain that the location has had
	unverified archive.Name   // the first round that this node has written since loadedAt

	sharedAt    time.Time // when this node last found another node's round in its own location
	sharedChain uint64    // the chain of that round
	unshared    string    // the node whose round is missing in this node's location
}

// Start writes the archive whenever it is this node's turn, until the node stops.
func (a *Archiver) Start() {
	a.proc.Background.Go(func() { a.watchDuties(a.proc.Running) })
	if a.chosen().mode == off {
		return
	}
	a.proc.Background.Go(func() {
		defer close(a.finished)
		ctx := a.proc.Running
		w := &writer{Archiver: a, started: time.Now()}
		defer w.disconnect()
		chooser := &chooser{Archiver: a}
		for last := false; !last && ctx.Err() == nil; {
			if last = wait.IsClosed(a.finishing); last && w.writing {
				w.due = time.Time{}
			}
			if chooser.choose(ctx) != on {
				w.withdraw()
			} else if a.runs() && (w.writing || !last) {
				w.step(ctx)
			}
			// The jitter breaks the tie between two nodes that have just yielded the turn to each other.
			pause := stepEvery/2 + rand.N(stepEvery/2)
			if w.writing {
				pause = min(pause, time.Until(w.due))
			}
			if w.sleep(ctx, pause) && w.writing {
				w.due = time.Time{}
			}
		}
		a.update(func() { a.own = ownState{} })
	})
}

// withdraw makes the writer forget the archive, in which this node no longer takes part.
func (w *writer) withdraw() {
	w.disconnect()
	*w = writer{Archiver: w.Archiver, started: time.Now()}
	w.update(func() { w.own = ownState{} })
}

// sleep waits for a pause or for Finish. It ends early, and returns true, if a stopping node wants a round.
func (w *writer) sleep(ctx context.Context, pause time.Duration) (roundWanted bool) {
	select {
	case <-w.groups.RoundWanted:
		return true
	case <-w.finishing:
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return false
}

// Finish has the writer store what has been committed since its last round, because no other node may be set up to
// continue the archive. Call it once, after the node has stopped taking calls.
func (a *Archiver) Finish(ctx context.Context) {
	close(a.finishing)
	if a.proc.Archive.Load().GetWriting() {
		wait.Idle(ctx, a.finished, finishWithin)
	}
}

// step does what is due, and publishes a failure.
func (w *writer) step(ctx context.Context) {
	err := w.work(ctx)
	if err == nil || ctx.Err() != nil {
		return
	}
	if w.failure == nil || err.Error() != w.failure.Error() && time.Since(w.loggedAt) >= checkEvery {
		w.loggedAt = time.Now()
		w.log.Error("the log cannot be archived", "error", err)
	}
	w.failures.Add(1)
	w.failure = err
	w.due = time.Now().Add(roundEvery)
	w.disconnect() // the next connection reads changed credentials
	w.setWriting(false)
}

func (w *writer) work(ctx context.Context) error {
	others := w.heard()
	if w.writing && w.mustYield(others) {
		w.setWriting(false)
		return w.load(ctx) // the other writer may have replaced this node's rounds
	}
	if time.Now().Before(w.due) && (w.writing || w.failure != nil) {
		return nil
	}
	if !w.writing {
		if err := w.standBy(ctx, others); err != nil || !w.takeTurn(ctx, others) {
			return err
		}
	}
	w.due = time.Now().Add(roundEvery)
	if time.Since(w.loadedAt) >= checkEvery || others.anyWriting() {
		if err := w.load(ctx); err != nil {
			return err
		}
	}
	err := w.writeRound(ctx)
	if errors.Is(err, fs.ErrExist) {
		// Another node has written the round, or an earlier try of the same request has.
		w.loadedAt = time.Time{}
		w.due = time.Now().Add(stepEvery)
		return nil
	}
	return err
}

func (all states) anyWriting() bool {
	for _, s := range all {
		if s.GetWriting() {
			return true
		}
	}
	return false
}

// mustYield reports whether another writer has the better claim to the turn.
func (w *writer) mustYield(others states) bool {
	for node, s := range others {
		if hasTurn(s) && (node < w.cfg.NodeID || w.proc.Archive.Load().GetStalled()) {
			return true
		}
	}
	return false
}

// takeTurn makes this node the writer, unless another node holds the turn or a healthy node has a lower ID.
func (w *writer) takeTurn(ctx context.Context, others states) bool {
	// A node reports itself as stalled until it has started. So just after its own start, this node also waits for
	// stalled nodes with a lower ID.
	patient := time.Since(w.started) < stallAfter
	for node, s := range others {
		if hasTurn(s) || node < w.cfg.NodeID && !s.GetFailing() && (patient || !s.GetStalled()) {
			return false
		}
	}
	if _, listed := w.listedBase(); !listed {
		return false
	}
	// The current writer has stalled, perhaps only because the location is slow. Take over only if the location answers
	// this node quickly.
	if others.anyWriting() && !w.answersPromptly(ctx, nameOf(others[others.lastWriter()].GetRound())) {
		return false
	}
	// Announce the turn before asking the other nodes. If two nodes take it at once, at least one then sees the other.
	w.setWriting(true)
	for _, answer := range w.peers.HelloNow(ctx, config.ScaleTimeout(w.cfg, stepEvery)) {
		if hasTurn(w.stateIn(answer)) {
			w.setWriting(false)
			return false
		}
	}
	w.loadedAt = time.Time{}
	return true
}

// answersPromptly reports whether the location returns a round in good time, or says that it lacks the round.
func (w *writer) answersPromptly(ctx context.Context, round archive.Name) bool {
	ctx, cancel := context.WithTimeout(ctx, promptWithin)
	defer cancel()
	err := w.connect()
	if err == nil {
		_, err = w.archive.Read(ctx, round, archive.Front)
	}
	return err == nil || errors.Is(err, location.ErrDamaged)
}

func (w *writer) setWriting(writing bool) {
	w.writing = writing
	w.update(func() {
		w.own.writing = writing
		w.own.err = w.failure
		w.own.progress = time.Now()
	})
}

// succeeded clears the writer's failure, and publishes that the writer has made progress.
func (w *writer) succeeded() {
	if w.failure != nil {
		w.log.Info("the log can be archived again")
	}
	w.failure = nil
	w.setWriting(w.writing)
}

// standBy checks that this node could continue the archive that another node writes. A node whose location lacks the
// writer's rounds refuses to write, because a restore finds only what is in one place.
func (w *writer) standBy(ctx context.Context, others states) error {
	node := others.lastWriter()
	theirs := others[node]
	var wroteLast, stillUnshared bool
	w.update(func() {
		w.own.progress = time.Now()
		if hasTurn(theirs) {
			w.own = ownState{err: w.failure, progress: time.Now()}
		}
		wroteLast = w.own.round != archive.Name{}
		// Keep refusing to write while the other writer is down, or this node would begin a second archive.
		stillUnshared = others[w.unshared] == nil && slices.Contains(w.members, w.unshared)
	})
	switch {
	case theirs == nil && stillUnshared:
		return w.failure
	case theirs == nil || wroteLast:
		w.unshared = ""
		return nil
	}
	round := nameOf(theirs.GetRound())
	if w.failure == nil && round.Chain == w.sharedChain && time.Since(w.sharedAt) < checkEvery {
		return nil
	}
	if err := w.checkShared(ctx, node, round, theirs.GetChecksum()); err != nil {
		return err
	}
	if hasTurn(theirs) && !theirs.GetFailing() {
		w.succeeded()
	}
	return nil
}

// checkShared returns an error unless this node's location has a round that another node has written.
func (w *writer) checkShared(ctx context.Context, node string, round archive.Name, checksum string) error {
	if err := w.connect(); err != nil {
		return err
	}
	found, err := w.archive.Read(ctx, round, archive.Front)
	if errors.Is(err, fs.ErrNotExist) || err == nil && found.Checksum != checksum {
		w.unshared = node
		return fmt.Errorf("%s lacks the rounds that node %s writes, so the nodes do not share it", w.cfg.BackupTo, node)
	}
	w.unshared = ""
	if err == nil {
		w.sharedAt = time.Now()
		w.sharedChain = round.Chain
	}
	return err
}

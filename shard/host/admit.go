package host

import (
	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// proposeAdmissions proposes, in one call to the log, the admissions of all attempts that one claim pass has prepared.
func (h *Host) proposeAdmissions(batch []*claim) {
	if len(batch) == 0 {
		return
	}
	cmds := make([]command.Command, len(batch))
	for i, c := range batch {
		cmds[i] = c.admission()
	}
	done := func(results []command.Result, err error) { h.admissionsDone(batch, results, err) }
	h.opt.Observer.Claimed(len(batch))
	h.log.propose(cmds, ClassAdmission, done)
}

// admissionsDone handles the log's answer to a vector of admissions. It releases the claims that were not admitted,
// which costs their messages no attempt. It sends nothing: handleAdmission does that when an admission's effect
// arrives, which may already have happened.
func (h *Host) admissionsDone(batch []*claim, results []command.Result, err error) {
	if err == nil {
		h.admitPause = 0
	} else if h.mono >= h.admitAfter { // proposals that fail together lengthen the pause only once
		h.admitPause = backoff.Next(h.admitPause, minProposePause, maxProposePause)
		h.admitAfter = h.mono + h.admitPause
	}
	for i, c := range batch {
		t := c.target
		h.shares.giveBack(t.lane.name.Namespace, c.share)
		if t.trial == c {
			t.trial = nil
			h.reloadLane(t.lane.id)
		}
		if c.item == nil || c.item.claim != c {
			continue // the claim has been admitted, or was released when the term ended
		}
		switch {
		case err != nil:
			// The admission may be applied despite the error. Releasing the claim is still safe: the effect then either
			// finds no claim and is settled as not sent, or finds a newer claim on the same attempt, which sends it.
			h.releaseClaim(c)
			h.returnItem(c)
		case results[i].Rejected != nil:
			h.observeClock(results[i].At)
			h.opt.Observer.ClaimDropped(results[i].Rejected.Field)
			h.releaseClaim(c)
			h.reread(c)
		case stream.IsStream(t.lane.name.Destination) && !c.export:
			// The admission of a delayed publish has made the whole attempt, so no request follows.
			h.observeClock(results[i].At)
			h.releaseClaim(c)
			h.reread(c)
		default:
			h.observeClock(results[i].At)
		}
	}
}

// releaseClaim gives up a prepared attempt that was not admitted, and frees what it had reserved: its place in the
// lane's rate limit, its connection and its permits.
func (h *Host) releaseClaim(c *claim) {
	c.item.claim = nil
	c.target.claimed--
	if !c.early {
		c.target.lane.rate.GiveBack()
	}
	h.releaseResources(c)
}

// releaseResources releases a claim's connection, permits and payload budget, and pokes the lane so that they are used
// again.
func (h *Host) releaseResources(c *claim) {
	c.releaseConn()
	c.opened.users--
	c.opened.usedAt = h.mono
	t := c.target
	if c.sample {
		t.trials.sampling = false
	}
	if c.early {
		t.lane.early--
	} else {
		t.inFlight--
		t.lane.inFlight--
	}
	t.lane.bytes -= c.size
	h.countPayload(-int64(c.size))
	h.sending--
	if h.lanes[t.lane.id] == t.lane {
		h.pokeLane(t.lane)
	}
}

func (c *claim) releaseConn() {
	if conn := c.conn; conn != nil {
		c.conn = nil
		conn.Release()
	}
}

// returnItem puts the item of a released claim back into its window, unless the item has been forgotten.
func (h *Host) returnItem(c *claim) {
	it := c.item
	if h.windows.get(it.job) != it {
		return
	}
	h.windows.putBack(it)
	h.poke(it.target)
}

// reread handles a claim whose admission the log has rejected. The claim was based on outdated state, so reread forgets
// its item and looks up in the store whether the job still has work.
func (h *Host) reread(c *claim) {
	it := c.item
	h.reloadLane(it.target.lane.id)
	if h.windows.get(it.job) != it {
		return
	}
	h.windows.forget(it)
	if it.export {
		h.rereadExport(it)
		return
	}
	g, err := query.GetGeneration(h.opt.Store.Reader(), it.ref)
	if h.fails(err) {
		return
	}
	if g == nil || g.Work == record.WorkNone || g.Ordered && !g.OrderHead {
		return // an effect will announce it if the generation gets work again
	}
	t := h.target(g.Lane, g.Target)
	if t == nil {
		return
	}
	t.win.miss(g.NextAt)
	h.poke(t)
}

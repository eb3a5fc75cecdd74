package driver

import (
	"cmp"
	"slices"
	"time"

	m "github.com/sealane/sealane/test/model"
)

// allSteps has a value of every kind of step.
var allSteps = []m.Step{
	m.AddVersion{}, m.Retire{}, m.SetGrace{}, m.ApplyDefaults{}, m.PauseCluster{}, m.ResumeCluster{},
	m.SignUp{}, m.PauseCustomer{}, m.ResumeCustomer{}, m.DeleteCustomer{}, m.RestoreCustomer{},
	m.RevokeKey{}, m.SetQuota{}, m.KeepEvents{},
	m.Apply{}, m.ChangeURL{}, m.ChangeFilter{}, m.ChooseVersion{}, m.RotateSecret{}, m.SaveFile{}, m.ApplyFile{},
	m.Repin{}, m.SwitchOff{}, m.SwitchOn{}, m.Pause{}, m.Resume{}, m.ResetCircuit{}, m.Close{}, m.Delete{},
	m.Publish{}, m.Submit{}, m.Insert{}, m.Repeat{}, m.Reschedule{}, m.Receiver{},
	m.Replay{}, m.ReplayAll{}, m.Recover{}, m.Seek{}, m.Resolve{},
	m.Cancel{}, m.CancelDelayed{}, m.CancelAll{}, m.Withdraw{}, m.Reinstate{}, m.Purge{}, m.Erase{},
	m.Wait{}, m.Kill{}, m.Maintain{}, m.Upgrade{}, m.Backup{}, m.Restore{},
}

// inPortal has the steps that the portal offers.
var inPortal = []string{
	"change url", "change filter", "choose version", "rotate secret", "switch off", "switch on", "pause", "resume",
	"delete", "replay", "recover", "seek",
}

// possible reports whether a user could make a step now, and whether its result is defined. A step that is possible may
// still be refused.
func possible(w *m.World, step m.Step) bool {
	switch s := step.(type) {
	case m.SignUp:
		return s.Customer != m.Own || w.Customers[m.Own] == nil
	case m.AddVersion:
		return w.Upgraded // before version 15, an event in two versions is a pair of entries
	case m.Retire:
		return w.Platform.HasVersions
	case m.Insert:
		return !s.BothVersions || s.Target == "" && versioned(w, s.Content)
	case m.ApplyFile:
		// The file creates a target again. To change one, there is Apply.
		return w.File != nil && w.Customers[w.File.Customer] != nil && (w.File.Target.Version == 0 || w.Platform.HasVersions) &&
			w.Customers[w.File.Customer].Target(w.File.Target.Name) == nil
	case m.Maintain:
		return !w.Restored && (s.Work != "rotate_keys" || w.File == nil) // a file's secret needs the former key
	case m.Upgrade:
		return !w.Restored && !w.Upgraded
	case m.Wait:
		// Before version 15, the messages of an ordering key outlast their 30 days.
		if !w.Upgraded && s.For >= 30*day {
			return false
		}
		return (s.For < time.Hour || !expiryRacesRetention(w)) && !keepsOtherPartitions(w, s)
	case m.Restore:
		return w.Backup != nil
	case interface{ Who() m.For }:
		c := w.Customers[s.Who().Customer]
		offered := s.Who().By != m.ByLink || slices.Contains(inPortal, kindOf(step)) && kinds[field(step, "Target")] == m.Endpoint
		return c != nil && offered && possibleFor(w, c, step) && !meetsFault(w, c, step)
	}
	return true
}

// keepsOtherPartitions reports whether a wait leaves several events past their retention, in a stream with several
// partitions. One that must stay keeps the later ones only in its own partition, which the model does not know.
func keepsOtherPartitions(w *m.World, wait m.Wait) bool {
	if wait.For < day {
		return false
	}
	after := m.Clone(w)
	after.Advance(w.Now.Add(wait.For))
	for _, c := range after.Customers {
		overdue := slices.DeleteFunc(c.Events, func(e *m.Event) bool {
			inStream := e.SubmittedTo == "" && !e.Delayed && !e.Cancelled && e.RemovedAt.IsZero()
			return !inStream || after.Within(e.At, cmp.Or(c.KeepEvents, 30*day))
		})
		if c.Partitions > 1 && len(overdue) > 1 && (c.Name != m.Own || c.KeepEvents > 0) {
			return true
		}
	}
	return false
}

// expiryRacesRetention reports whether an event waits for room in a queue while its stream has a written retention. No
// node runs during a long wait, so nothing says afterwards whether an expiry has made room before the event was removed.
func expiryRacesRetention(w *m.World) bool {
	for _, c := range w.Customers {
		for _, t := range c.Targets {
			waits := t.Has(func(message *m.Message) bool { return message.State == m.InStream })
			if c.KeepEvents > 0 && t.Backlog > 0 && waits && t.Has((*m.Message).Queued) {
				return true
			}
		}
	}
	return false
}

// versioned reports whether an event can be published in both versions.
func versioned(w *m.World, content m.Content) bool {
	return w.Platform.HasVersions && content.Type == m.InvoicePaid
}

func possibleFor(w *m.World, c *m.Customer, step m.Step) bool {
	e := c.Event(field(step, "Event"))
	t := c.Target(field(step, "Target"))
	reused := func(e *m.Event) bool { return e.Erased && e.Key == field(step, "KeyOf") }
	if slices.ContainsFunc(c.Events, reused) {
		return false // nothing is left to compare the content with
	}
	switch s := step.(type) {
	case m.DeleteCustomer:
		// After an outage a grace may be ten minutes longer, so nobody could tell when a short one ends.
		return c.Name != m.Own && (s.Now || !w.HadOutage || w.Platform.Grace == 0 || w.Platform.Grace > time.Hour)
	case m.SetQuota:
		return c.Name != m.Own
	case m.Apply:
		// Nothing says which partition's events get the room in a full queue.
		return (s.Version == 0 || w.Platform.HasVersions) && (s.Backlog == 0 || c.Partitions <= 1)
	case m.Publish:
		return !s.BothVersions && !s.NewerAlone || versioned(w, s.Content)
	case m.Repeat:
		if e == nil || !w.Remembers(c, e) {
			return false
		}
		changeable := s.Changed == "" || !e.Erased && (w.Upgraded || e.SubmittedTo != "" || s.Changed != "deliver_at")
		return changeable && (e.SubmittedTo == "" || c.Target(e.SubmittedTo) != nil)
	case m.Cancel, m.Reschedule:
		if field(step, "Target") == "" {
			return e != nil && e.Delayed
		}
		return t != nil && t.Kind.Webhook() && e != nil && c.Newest(t.Name, e.Name) != nil
	case m.Withdraw:
		return s.Type != "" || s.Since > 0
	case m.Reinstate:
		return s.Type != "" || s.Since > 0
	case m.Erase:
		// The ID of a message that retention has removed may be unknown by now.
		removed := e != nil && e.SubmittedTo != "" && c.Newest(e.SubmittedTo, e.Name) == nil
		forgotten := removed || e != nil && e.Cancelled && !w.Within(e.SentAt, 7*day)
		return s.Event == "" && s.User != "" || e != nil && s.User == "" && !forgotten
	case interface{ Where() m.At }:
		return t != nil && possibleAt(w, c, t, step) && !overfills(w, c, t, step)
	}
	return true
}

// overfills reports whether a step sends more messages again than the queue has room for. Its operation would not end
// before the queue drains.
func overfills(w *m.World, c *m.Customer, t *m.Target, step m.Step) bool {
	if t.Backlog == 0 || !slices.Contains([]string{"replay", "replay all", "recover"}, kindOf(step)) {
		return false
	}
	after := m.Clone(w)
	after.Do(step)
	ended := func(message *m.Message) bool { return !message.Queued() }
	return len(slices.DeleteFunc(after.Customers[c.Name].Targets[t.Name].Messages, ended)) > t.Backlog
}

func possibleAt(w *m.World, c *m.Customer, t *m.Target, step m.Step) bool {
	// Nothing says how much of its lifetime a message keeps if it has waited for 30 days when its endpoint is stopped.
	old := t.Has(func(message *m.Message) bool { return message.Queued() && message.Held >= 27*day })
	if old && slices.Contains([]string{"pause", "switch off"}, kindOf(step)) {
		return false
	}
	switch s := step.(type) {
	case m.Delete:
		return true
	case m.Seek:
		return t.Kind != m.Destination && (s.By != m.ByLink || !s.ToEnd)
	case m.Replay:
		found := c.Newest(t.Name, s.Event)
		return t.Kind != m.Reader && found != nil && (found.Pending() || !t.WaitsFor(s.Event))
	case m.Resume:
		return t.Kind != m.Reader && (!s.SkipMissed || s.By != m.ByLink && t.Kind.Webhook())
	case m.ReplayAll:
		// A delivery does not say which of two messages of its event it is.
		twice := func(one *m.Message) bool {
			return t.Has(func(other *m.Message) bool { return other != one && other.Event == one.Event })
		}
		return t.Kind.Webhook() || t.Kind == m.Group && !t.Has(twice)
	case m.Pause, m.Repin, m.Resolve, m.CancelAll, m.Purge:
		return t.Kind != m.Reader
	case m.Recover:
		// A recover gives up a message whose attempts are used up, and the model cannot always tell that.
		undecided := t.Has(func(message *m.Message) bool {
			return message.State == m.Uncertain && message.Counted < t.Attempts && t.Attempts <= message.Requests
		})
		return t.Kind.Webhook() && !undecided && (s.Since == 0 || s.Until < s.Since)
	case m.ChooseVersion:
		return (t.Kind == m.Endpoint || t.Kind == m.Group) && w.Platform.HasVersions &&
			(s.By != m.ByLink || s.Version == 2 || !w.Platform.Retired) // the portal offers no retired version
	case m.ChangeFilter, m.RotateSecret:
		return t.Kind == m.Endpoint
	case m.SaveFile:
		return t.Kind.Webhook() && s.By == m.ByPlatform && !w.Now.Before(t.OldSecretUntil)
	}
	return t.Kind.Webhook()
}

// pauseBefore returns for how long a user waits before a step.
func pauseBefore(w *m.World, step m.Step) time.Duration {
	switch kindOf(step) {
	case "seek":
		if field(step, "By") == string(m.ByLink) {
			return 2 * time.Second // the portal refuses to send earlier events more often
		}
	case "apply", "change filter", "choose version", "switch on", "backup":
		if w.Departs("only-the-present-filter-counts") {
			return 250 * time.Millisecond // until the nodes have stored a skip, a later filter can take it back
		}
	}
	return 0
}

// needsVersion15 reports whether an earlier apply version gets a step wrong. It records the stops and seeks of a
// customer's key as the platform's, sends a deleted target's messages to another host, and lets a user's erasure free an
// ordering key too early. It has no ID for a delayed event, and a withdrawal only cancels. t may be nil.
func needsVersion15(t *m.Target, step m.Step) bool {
	switch s := step.(type) {
	case m.Publish:
		return s.Delay > 0
	case m.Withdraw, m.Reinstate, m.CancelDelayed:
		return true
	case m.Pause, m.Close, m.CancelAll, m.Seek:
		by := step.(interface{ Who() m.For }).Who().Side()
		return by != m.ByPlatform && by != m.ByLink
	case m.Recover, m.ReplayAll, m.Replay:
		return t != nil && t.Has(func(message *m.Message) bool { return t.Foreign(message) || message.WithHeld })
	case m.Erase:
		return field(step, "User") != ""
	}
	return false
}

// meetsFault reports whether a step would show a known fault whose wrong result the model does not describe.
func meetsFault(w *m.World, c *m.Customer, step m.Step) bool {
	t := c.Target(field(step, "Target"))
	if !w.Upgraded && needsVersion15(t, step) {
		return true
	}
	if t == nil {
		return false
	}
	held := t.Has(func(message *m.Message) bool { return message.State == m.InStream })
	// A target that is behind, as each is after a restore, puts old events through its filter when it goes on.
	filtersLate := w.Departs("only-the-present-filter-counts") && t.Kind != m.Destination && (held || !w.Takes(c, t))
	// So does a target that is restored from a later backup, if its filter was changed just after a backup.
	skipped := t.Has(func(message *m.Message) bool { return message.State == m.FilteredOut || message.State == m.SwitchedOff })
	afterBackup := w.Departs("only-the-present-filter-counts") && skipped && w.Backup != nil && w.Within(w.Backup.Clock, 5*time.Minute)
	switch s := step.(type) {
	case m.SwitchOff:
		return w.Departs("off-drops-held-events") && held
	case m.SwitchOn:
		return afterBackup && t.Off
	case m.ChangeFilter:
		return filtersLate || afterBackup
	case m.Apply:
		return (filtersLate || afterBackup) && s.Filter != t.Filter
	case m.ChooseVersion:
		return filtersLate && w.Restored && s.By == m.ByLink
	case m.Delete:
		// Before version 15, a deletion lifts the wrong stops.
		return filtersLate && w.Restored && !s.Force || !w.Upgraded && (t.Paused || t.Disabled || t.Off)
	case m.Recover, m.ReplayAll:
		return w.Departs("seek-repeats-waiting-events") && t.Has(func(message *m.Message) bool {
			return message.Listed() && !message.Pending() && t.WaitsFor(message.Event)
		})
	case m.Seek:
		return !s.ToEnd && t.Has(func(message *m.Message) bool {
			repeats := w.Departs("seek-repeats-waiting-events") && message.Queued()
			undoes := w.Departs("customer-seeks-cancelled-events") && message.Final && s.Side() != m.ByPlatform &&
				(!message.WithHeld || t.Kind == m.Group)
			stays := w.Departs("seek-keeps-a-cancellation") && message.State == m.Skipped && message.Unread
			return (repeats || undoes || stays) && w.Within(c.Event(message.Event).At, s.Since)
		})
	}
	return false
}

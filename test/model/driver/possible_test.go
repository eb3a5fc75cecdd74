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
	m.Publish{}, m.Submit{}, m.Insert{}, m.ChangeRow{}, m.Repeat{}, m.Reschedule{}, m.Receiver{},
	m.Replay{}, m.ReplayAll{}, m.Recover{}, m.Seek{}, m.Resolve{},
	m.Cancel{}, m.CancelDelayed{}, m.CancelAll{}, m.Withdraw{}, m.Reinstate{}, m.Purge{}, m.Erase{},
	m.Wait{}, m.Kill{}, m.Maintain{}, m.Upgrade{}, m.Backup{}, m.Restore{}, m.RepeatChanges{},
}

// inPortal has the steps that the portal offers.
var inPortal = []string{
	"change url", "change filter", "choose version", "rotate secret", "switch off", "switch on", "pause", "resume",
	"delete", "replay", "recover",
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
		return len(w.Undone) == 0 && (!s.BothVersions || s.Target == "" && versioned(w, s.Content))
	case m.ChangeRow:
		if w.Backup != nil {
			return false // the model does not carry out a change again that a restore has lost
		}
		row := w.Row(s.Event)
		if row == nil || row.State != "published" || w.Customers[row.Customer] == nil || row.Target == "" {
			return row != nil
		}
		return possibleFor(w, w.Customers[row.Customer], m.Cancel{Target: row.Target, Event: s.Event})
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
		return (s.For < time.Hour || !expiryRacesRetention(w)) && !keepsOtherPartitions(w, s) &&
			(s.For < 30*day || !mayBeBehind(w))
	case m.Backup:
		return len(w.Undone) == 0
	case m.Restore:
		return w.Backup != nil && (w.Archived || !s.Archive)
	case m.RepeatChanges:
		return len(w.Undone) > 0 && !seeksTwice(w) && (s.Mistake == "" || mayLeaveOut(w, s.Mistake))
	case interface{ Who() m.For }:
		c := w.Customers[s.Who().Customer]
		offered := s.Who().By != m.ByLink || slices.Contains(inPortal, kindOf(step)) && kinds[field(step, "Target")] == m.Endpoint
		return c != nil && offered && possibleFor(w, c, step) && (w.Upgraded || !needsVersion15(w, c, step))
	}
	return true
}

// seeksTwice reports whether a repeated seek would give a group a second message of an event that waits. A delivery
// to a worker does not say which of the two it is.
func seeksTwice(w *m.World) bool {
	return slices.ContainsFunc(w.Undone, func(change m.Change) bool {
		s, seeks := change.Step.(m.Seek)
		c := w.Customers[s.Customer]
		return seeks && !s.ToEnd && c != nil && kinds[s.Target] == m.Group && c.Target(s.Target) != nil &&
			c.Target(s.Target).Has((*m.Message).Queued)
	})
}

// mayLeaveOut reports whether the first undone change of a kind can be the mistake. The driver finds it by its time, so
// it must not have raced with another.
func mayLeaveOut(w *m.World, kind string) bool {
	i := slices.IndexFunc(w.Undone, func(change m.Change) bool { return change.Kind == kind })
	if i < 0 || kind == "AddVersion" { // the model does not refuse the steps that name a missing version
		return false
	}
	others := slices.Delete(slices.Clone(w.Undone), i, i+1)
	return !slices.ContainsFunc(others, func(other m.Change) bool { return other.At.Sub(w.Undone[i].At).Abs() < firstLook })
}

// mayBeBehind reports whether the platform has paused an endpoint that takes no events, and may have been restored. A
// restore makes it read its latest events again, and nothing says how many of those the stream then keeps for it.
func mayBeBehind(w *m.World) bool {
	for _, c := range w.Customers {
		for _, t := range c.Targets {
			if w.Backup != nil && t.Paused && t.PausedBy == m.ByPlatform && (t.Off || t.Disabled) {
				return true
			}
		}
	}
	return false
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
		return (s.Version == 0 || w.Platform.HasVersions) && (s.Backlog == 0 || c.Partitions <= 1) &&
			(t == nil || !isUnsure(t) || s.Filter == t.Filter)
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
		return (s.Type != "" || s.Since > 0) && !slices.ContainsFunc(m.ByName(c.Targets), isUnsure)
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
		// A delivery to a worker does not say which of two messages of its event it is.
		twice := t.Kind == m.Group && !s.ToEnd && t.Has((*m.Message).Queued)
		return t.Kind != m.Destination && !twice && !mayBeWithheld(t, s.Side())
	case m.Replay:
		found := c.Newest(t.Name, s.Event)
		return t.Kind != m.Reader && found != nil && (found.Pending() || t.Kind.Webhook() || !t.WaitsFor(s.Event))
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
		// A recover gives up or refuses a message whose attempts are used up, and the model cannot always tell that.
		undecided := t.Has(func(message *m.Message) bool {
			return message.Queued() && message.Counted < t.Attempts && t.Attempts <= message.Requests
		})
		undecided = undecided || s.IncludeSkipped && mayBeWithheld(t, s.Side())
		return t.Kind.Webhook() && !undecided && (s.Since == 0 || s.Until < s.Since)
	case m.ChooseVersion:
		return (t.Kind == m.Endpoint || t.Kind == m.Group) && w.Platform.HasVersions &&
			(s.By != m.ByLink || s.Version == 2 || !w.Platform.Retired) // the portal offers no retired version
	case m.ChangeFilter:
		return t.Kind == m.Endpoint && !isUnsure(t)
	case m.RotateSecret:
		return t.Kind == m.Endpoint
	case m.SaveFile:
		return t.Kind.Webhook() && s.By == m.ByPlatform && !w.Now.Before(t.OldSecretUntil)
	}
	return t.Kind.Webhook()
}

// isUnsure reports whether a target has refused an event that it may not have come past, so that nothing says whether a
// wider filter would still send it.
func isUnsure(t *m.Target) bool {
	return t.Has(func(message *m.Message) bool { return message.Unsure })
}

// mayBeWithheld reports whether a customer asks for events that the target did not select, after the platform has
// skipped others. A skip covers a stretch of the stream, and the model does not know where that begins.
func mayBeWithheld(t *m.Target, by m.Caller) bool {
	unselected := func(message *m.Message) bool { return message.State == m.FilteredOut || message.State == m.SwitchedOff }
	return by != m.ByPlatform && t.MayHaveSkipped && t.Has(unselected)
}

// needsVersion15 reports whether an earlier apply version gets a step wrong. It records the stops and seeks of a
// customer's key as the platform's, sends a deleted target's messages to another host, and lets a user's erasure free an
// ordering key too early. It has no ID for a delayed event, and a withdrawal only cancels. It judges an event that waits
// in the stream by the present definition alone, and a seek repeats one that waits in the queue.
func needsVersion15(w *m.World, c *m.Customer, step m.Step) bool {
	switch s := step.(type) {
	case m.Publish:
		return s.Delay > 0
	case m.Withdraw, m.Reinstate, m.CancelDelayed:
		return true
	case m.Erase:
		return s.User != ""
	}
	t := c.Target(field(step, "Target"))
	if t == nil {
		return false
	}
	by := step.(interface{ Who() m.For }).Who().Side()
	byKey := by != m.ByPlatform && by != m.ByLink
	is := func(states ...m.State) bool {
		return t.Has(func(message *m.Message) bool { return slices.Contains(states, message.State) })
	}
	// A target that is behind, as each is after a restore, puts old events through its filter when it goes on. So does
	// one that is restored from a later backup, if its filter was changed just after a backup.
	filtersLate := t.Kind != m.Destination && (is(m.InStream) || !w.Takes(c, t) && !t.Off)
	afterBackup := is(m.FilteredOut, m.SwitchedOff) && w.Backup != nil && w.Within(w.Backup.Clock, 5*time.Minute)
	repeats := t.Has(func(message *m.Message) bool {
		return t.Foreign(message) || message.State == m.Cancelled || !message.Pending() && t.WaitsFor(message.Event)
	})
	switch s := step.(type) {
	case m.Pause, m.Close, m.CancelAll:
		return byKey
	case m.SwitchOff:
		return filtersLate
	case m.SwitchOn:
		return afterBackup && t.Off
	case m.ChangeFilter:
		return filtersLate || afterBackup
	case m.Apply:
		return (filtersLate || afterBackup) && s.Filter != t.Filter
	case m.Delete:
		return filtersLate && w.Restored && !s.Force || t.Paused || t.Disabled || t.Off // it lifts the wrong stops
	case m.Recover:
		return repeats || s.IncludeSkipped || s.Type != ""
	case m.ReplayAll, m.Replay:
		return repeats
	case m.Seek:
		return byKey || !s.ToEnd && is(m.Waiting, m.Uncertain, m.Skipped)
	}
	return false
}

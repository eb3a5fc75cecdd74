package model

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"
)

// Backup is the point to which Restore goes back: a backup, or a moment of which the log archive has everything.
type Backup struct{}

func (Backup) do(w *World) Answer {
	w.Backup = Clone(&w.Cluster)
	w.Archived = w.Upgraded && !w.Restored
	w.Later = nil
	return Accepted
}

// Restore replaces the cluster by what it had at the Backup, which undoes later events, changes and erasures. It sends
// and removes nothing until ResumeCluster. What was pending may have been sent, so it keeps its ID, and is marked. With
// the log Archive, the cluster keeps the changes that were undone, and cannot be resumed before RepeatChanges.
type Restore struct{ Archive bool }

func (s Restore) do(w *World) Answer {
	w.Cluster = *Clone(w.Backup)
	w.Restored = true
	w.Undone = nil
	if s.Archive {
		w.Undone = w.Later
	}
	w.Archived = false
	w.Later = nil
	for _, c := range w.Customers {
		for _, m := range c.messages() {
			m.Restored = m.Restored || m.Queued() || m.failed()
			m.MayBeMarked = true
		}
		for _, e := range c.Events {
			e.Restored = e.Restored || e.Delayed
		}
	}
	for _, row := range w.Rows {
		row.Lost = nil
		if row.State == "published" && row.Became.SentAt.After(w.Backup.Clock) || row.State == "waiting" && row.Became != nil {
			row.Lost = Clone(row.Became)
		}
		row.Kept = row.Kept || row.State == "published" && row.Lost == nil && len(w.Undone) > 0
	}
	w.Outage(w.Now) // the restored cluster has not run since the backup
	return Accepted
}

// Change is an accepted step as the log archive knows it.
type Change struct {
	Kind string // the name of the step's type
	Step Step
	At   time.Time
	// Was and Is are the step's customer before and after it, or nil.
	Was, Is *Customer
}

// archive makes a step, and keeps it if it is a change. What brings events or sends them again is none. Neither is a
// definition that has stayed the same. An operation always is one, since it may find more to do in the restored cluster.
func (w *World) archive(step Step) Answer {
	if !w.Archived {
		return w.do(step)
	}
	before, answer, after := Clone(&w.Cluster), w.do(step), Clone(&w.Cluster)
	change := Change{Kind: reflect.TypeOf(step).Name(), Step: step, At: w.Now}
	changed := !reflect.DeepEqual(before, after)
	switch step.(type) {
	case Publish, Submit, Insert, ChangeRow, Replay, ReplayAll, Recover, ResetCircuit, Restore:
		changed = false
	case CancelAll, CancelDelayed, Withdraw, Reinstate, Purge, Erase, Resolve, Repin, Seek, Pause, Resume, Close,
		PauseCustomer, ResumeCustomer, DeleteCustomer, ApplyDefaults, PauseCluster:
		changed = answer == Accepted
	case Cancel, Reschedule: // it may not be too late for the restored message
		changed = slices.Contains([]Answer{Accepted, "TOO_LATE", "ALREADY_TERMINAL", "INVALID_DELIVERY_WINDOW"}, answer)
	}
	name := ""
	switch s := step.(type) {
	case interface{ Who() For }:
		name = s.Who().Customer
	case SignUp:
		name = s.Customer
	case ApplyFile:
		name = w.File.Customer
		change.Step = Apply{Customer: name, Target: w.File.Target.Name, Kind: w.File.Target.Kind, Settings: w.File.Target.Settings}
	}
	change.Was, change.Is = before.Customers[name], after.Customers[name]
	if changed {
		w.Later = append(w.Later, change)
	}
	return answer
}

// RepeatChanges makes the undone changes again, in their order, except the first one of the kind Mistake. The result is
// as if only that had not happened. If the cluster refuses a later change for that reason, the repeat stops until the
// operator has left that change out too.
type RepeatChanges struct{ Mistake string }

func (s RepeatChanges) do(w *World) Answer {
	mistake := slices.IndexFunc(w.Undone, func(change Change) bool { return change.Kind == s.Mistake })
	owners, secrets := w.Owners, maps.Clone(w.Secrets)
	for i, change := range w.Undone {
		if i != mistake {
			w.FirstMade = change.At
			change.repeat(w)
		}
	}
	for _, row := range w.Rows {
		if c := w.Customers[row.Customer]; row.Lost != nil && row.Customer != Own && (c == nil || c.Owner != row.Owner) {
			row.Lost.Cancelled = true // its customer is deleted, or was never created
		}
	}
	w.Owners, w.Secrets = owners, secrets
	w.FirstMade = time.Time{}
	w.Undone = nil
	return Accepted
}

// asOf returns the time by which a step counts its spans. For a repeated change, that is when it was first made.
func (w *World) asOf() time.Time { return cmp.Or(w.FirstMade, w.Now) }

// knows reports whether a step can select an event. A repeated one selects none from after its first time.
func (w *World) knows(e *Event) bool { return !e.SentAt.After(w.asOf()) }

func (w *World) repeating() bool { return !w.FirstMade.IsZero() }

// repeat makes a change again, with the keys and secrets that it gave the first time. It reaches no other owner of its
// customer's name, and has no effect if it finds nothing to act on.
func (change Change) repeat(w *World) {
	var c *Customer
	if was := change.Was; was != nil {
		if c = w.Customers[was.Name]; c == nil || c.Owner != was.Owner {
			return
		}
		for _, e := range w.lost(c) {
			w.changeLost(change.Step, e)
		}
	}
	sameMessage := func(target, event string) bool {
		m, named := c.Newest(target, event), change.Was.Newest(target, event)
		return target == "" && c.Event(event) != nil && c.Event(event).Delayed || m != nil && m.Made.Equal(named.Made)
	}
	switch s := change.Step.(type) {
	case SignUp:
		w.Owners = change.Is.Owner - 1
		w.do(s)
	case ResumeCluster:
		w.Paused = false
	case DeleteCustomer:
		if change.Is == nil {
			w.remove(c)
		} else {
			c.SuspendedUntil = w.Now.Add(w.grace())
		}
	case Apply:
		was, is, t := change.Was.Target(s.Target), change.Is.Target(s.Target), c.Target(s.Target)
		if was != nil && t != nil {
			s.Settings = merge(t.Settings, was.Settings, is.Settings)
			w.do(s)
		} else if was == nil && w.do(s) == Accepted {
			c.Target(s.Target).Secret = is.Secret
			c.Target(s.Target).Off = is.Off || c.Target(s.Target).StaysOff
		}
	case RotateSecret:
		if is, t := change.Is.Target(s.Target), c.Target(s.Target); t != nil {
			t.OldSecret = 0
			if is.OldSecret != 0 {
				t.OldSecret = t.Secret // and not that of a rotation that was left out
			}
			t.Secret, t.OldSecretUntil = is.Secret, is.OldSecretUntil
		}
	case Cancel:
		if sameMessage(s.Target, s.Event) {
			w.do(s)
		}
	case Reschedule:
		if sameMessage(s.Target, s.Event) {
			w.do(s)
		}
	default:
		w.do(s)
	}
}

// merge returns the present settings with those that a change has changed.
func merge(present, was, is Settings) Settings {
	for _, field := range reflect.VisibleFields(reflect.TypeOf(present)) {
		of := func(s *Settings) reflect.Value { return reflect.ValueOf(s).Elem().FieldByIndex(field.Index) }
		if !field.Anonymous && !of(&was).Equal(of(&is)) {
			of(&present).Set(of(&is))
		}
	}
	return present
}

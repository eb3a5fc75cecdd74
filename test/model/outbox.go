package model

import (
	"slices"
	"time"
)

// OutboxRow is a row of the outbox table in the application's database. The table belongs to one cluster, so it does not
// matter how many relays and other clusters reach it.
type OutboxRow struct {
	Insert
	State   string    // "waiting", "published", "parked", "cancelled" or "dropped"
	Late    bool      // inserted after its customer's final deletion
	Changes []string  // "done" or "refused" for each ChangeRow
	At      time.Time // when it was inserted
	Owner   int       // whose event it has become
	Became  *Event    // that event, as it was accepted
	Lost    *Event    // a copy of it, if a restore has lost it
	Kept    bool      // a restore from the log archive has not lost it
}

// Insert commits a row for a customer's stream, or for a Target. A relay then publishes or submits it, once.
type Insert struct {
	Customer, Target, Event string
	Content
	BothVersions bool
}

func (s Insert) do(w *World) Answer {
	row := &OutboxRow{Insert: s, State: "waiting", At: w.Now}
	if w.Customers[s.Customer] == nil && w.Deleted[s.Customer] {
		row.State, row.Late = "parked", true // it must neither reach nor hold up the name's next owner
	}
	w.Rows = append(w.Rows, row)
	return Accepted
}

// ChangeRow commits a row that cancels the event of an earlier row, or else gives it a new Delay. It holds up nothing.
type ChangeRow struct {
	Event  string
	Cancel bool
	Delay  time.Duration
}

func (s ChangeRow) do(w *World) Answer {
	row := w.Row(s.Event)
	outcome := "refused"
	if s.change(w, row) {
		outcome = "done"
	}
	row.Changes = append(row.Changes, outcome)
	return Accepted
}

// change acts on the row while it is unpublished, and afterwards like a call. A repeated cancellation is done.
func (s ChangeRow) change(w *World, row *OutboxRow) bool {
	c, who := w.Customers[row.Customer], For{Customer: row.Customer}
	switch {
	case row.State == "cancelled", row.State == "dropped":
		return s.Cancel && row.State == "cancelled"
	case row.State != "published" && s.Cancel:
		row.State = "cancelled"
	case row.State != "published" && row.Expiry > 0 && s.Delay >= row.Delay+row.Expiry:
		return false
	case row.State != "published":
		if row.Expiry > 0 {
			row.Expiry += row.Delay - s.Delay
		}
		row.Delay = s.Delay
	case c == nil || c.Event(s.Event) == nil:
		return false
	case row.Target == "" && !c.Event(s.Event).Delayed:
		return s.Cancel && c.Event(s.Event).Cancelled
	case s.Cancel:
		m := c.Newest(row.Target, s.Event)
		return m != nil && m.is(Cancelled) || w.do(Cancel{who, row.Target, s.Event}) == Accepted
	default:
		return w.do(Reschedule{who, row.Target, s.Event, s.Delay}) == Accepted
	}
	return true
}

// Row returns the row of an event, or nil.
func (w *World) Row(event string) *OutboxRow {
	if i := slices.IndexFunc(w.Rows, func(row *OutboxRow) bool { return row.Event == event }); i >= 0 {
		return w.Rows[i]
	}
	return nil
}

// relay hands over the waiting rows, in order. A row waits while its customer or its target cannot take it, and is parked
// if its target is switched off. Either way it holds up the later rows with its ordering key.
func (w *World) relay() {
	if w.Restored {
		return
	}
	blocked := map[[3]string]bool{}
	for _, row := range w.Rows {
		key := [3]string{row.Customer, row.Target, row.OrderingKey}
		if row.State == "waiting" && !blocked[key] {
			who := For{Customer: row.Customer}
			var step Step = Publish{For: who, Event: row.Event, Content: row.Content, BothVersions: row.BothVersions}
			if row.Target != "" {
				step = Submit{At: At{who, row.Target}, Event: row.Event, Content: row.Content}
			}
			switch w.do(step) {
			case Accepted:
				row.State = "published"
				row.Owner = w.Customers[row.Customer].Owner
				row.Became = Clone(w.Customers[row.Customer].Event(row.Event))
			case "SWITCHED_OFF":
				row.State = "parked"
			}
		}
		if row.OrderingKey != "" && (row.State == "waiting" || row.State == "parked" && !row.Late) {
			blocked[key] = true
		}
	}
}

// remove deletes a customer for good. Its rows that wait are dropped.
func (w *World) remove(c *Customer) {
	delete(w.Customers, c.Name)
	w.Deleted[c.Name] = true
	for _, row := range w.Rows {
		waits := row.State == "waiting" || row.State == "parked" && !row.Late
		if row.Customer == c.Name && waits && !row.At.After(w.asOf()) {
			row.State = "dropped"
		}
	}
}

// lost returns the customer's events that a restore has lost, and that the outbox is going to publish again.
func (w *World) lost(c *Customer) (events []*Event) {
	for _, row := range w.Rows {
		if row.Lost != nil && row.Owner == c.Owner && w.Restored {
			events = append(events, row.Lost)
		}
	}
	return events
}

// changeLost applies a repeated step to a lost event. A cancellation at one endpoint does not stop an event.
func (w *World) changeLost(step Step, e *Event) {
	stops := false
	switch s := step.(type) {
	case Erase:
		stops = s.selects(w, e)
	case Cancel:
		stops = s.Event == e.Name && s.Target == e.SubmittedTo
	case CancelAll:
		stops = s.Target == e.SubmittedTo && s.has(w, e)
	case CancelDelayed:
		stops = e.Delayed && s.has(w, e)
	case Delete:
		stops = s.Target == e.SubmittedTo && w.knows(e)
	case Reschedule:
		if s.Event == e.Name && s.Target == e.SubmittedTo {
			e.At = w.asOf().Add(s.Delay)
		}
	}
	e.Cancelled = e.Cancelled || stops
}

// putBack makes the lost rows wait again, at the resume. They keep their IDs, and are marked as possible duplicates.
func (w *World) putBack() {
	for _, row := range w.Rows {
		switch e := row.Lost; {
		case e == nil:
		case e.Cancelled, e.Withdrawn() && (e.Delayed || e.SubmittedTo != ""):
			row.State = "cancelled"
		default:
			row.State = "waiting"
			row.Delay = max(0, e.At.Sub(w.Now))
		}
	}
}

package model

// OutboxRow is a row of the outbox table in the application's database.
type OutboxRow struct {
	Insert
	State string // "waiting", "published", "parked" or "dropped"
}

// Insert commits a row for a customer's stream, or for a Target. A relay then publishes or submits it, once.
type Insert struct {
	Customer, Target, Event string
	Content
	BothVersions bool
}

func (s Insert) do(w *World) Answer {
	row := &OutboxRow{s, "waiting"}
	if w.Customers[s.Customer] == nil && w.Deleted[s.Customer] && !w.Departs("late-row-waits-for-next-owner") {
		row.State = "parked" // it must not reach the name's next owner
	}
	w.Rows = append(w.Rows, row)
	return Accepted
}

// relay hands over the waiting rows, in order. A row waits while its customer or its target cannot take it, and is parked
// if its target is switched off. Either way it holds up the later rows with its ordering key.
func (w *World) relay() {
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
			case "SWITCHED_OFF":
				row.State = "parked"
			}
		}
		blocked[key] = row.OrderingKey != "" && (row.State == "waiting" || row.State == "parked")
	}
}

// remove deletes a customer for good. Its rows that are not published are dropped.
func (w *World) remove(c *Customer) {
	delete(w.Customers, c.Name)
	w.Deleted[c.Name] = true
	for _, row := range w.Rows {
		if row.Customer == c.Name && row.State != "published" {
			row.State = "dropped"
		}
	}
}

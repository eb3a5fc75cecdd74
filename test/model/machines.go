package model

// Kill ends a node's process without warning, and starts it again. Maintain is an operator's work on the cluster. Upgrade
// takes a cluster that was held at the previous apply version to the newest. No customer notices any of them.
type (
	Kill     struct{ Node int }
	Maintain struct{ Work string }
	Upgrade  struct{}
)

func (Kill) do(*World) Answer     { return Accepted }
func (Maintain) do(*World) Answer { return Accepted }
func (Upgrade) do(w *World) Answer {
	w.Upgraded = true
	return Accepted
}

// Backup copies all that the cluster has.
type Backup struct{}

func (Backup) do(w *World) Answer {
	w.Backup = Clone(&w.Cluster)
	return Accepted
}

// Restore replaces the cluster by what the backup has, which undoes later events, changes and erasures. It sends and
// removes nothing until ResumeCluster. What was pending may have been sent, so it keeps its ID, and is marked.
type Restore struct{}

func (Restore) do(w *World) Answer {
	w.Cluster = *Clone(w.Backup)
	w.Restored = true
	for _, c := range w.Customers {
		for _, m := range c.messages() {
			m.Restored = m.Restored || m.Queued() || m.failed()
			m.MayBeMarked = true
		}
		for _, e := range c.Events {
			e.Restored = e.Restored || e.Delayed
		}
	}
	w.Outage(w.Now) // the restored cluster has not run since the backup
	return Accepted
}

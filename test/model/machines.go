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

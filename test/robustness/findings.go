package robustness

import (
	"fmt"
	"slices"
)

// Findings lists what a finished run must never show, whichever faults it had.
func (r *Run) Findings(e *Ending) []string {
	found := slices.Concat(r.Registers.Violations(), r.Readers.Violations(), r.Load.conflict, r.Problems())
	if e.Audit.Failed() {
		found = append(found, "the audit failed")
	}
	if e.WorstWait > moveWithin {
		found = append(found,
			fmt.Sprintf("something due did not move for %s although the faults had stopped: %s", e.WorstWait, e.WorstLane))
	}
	if e.Audit.Acknowledged == 0 || e.Audit.Requests == 0 {
		found = append(found, "nothing was sent: the run proves nothing")
	}
	return found
}

// disruptions lists what a finished run must not show if it had planned changes only.
func (r *Run) disruptions(e *Ending) []string {
	var found []string
	if n := len(e.Audit.Recovered); n != 0 {
		found = append(found, fmt.Sprintf("%d attempts became UNKNOWN by RECOVERY although no process died:\n%v",
			n, e.Audit.Recovered[:min(n, 20)]))
	}
	if n := r.Load.failed.Load(); n != 0 {
		found = append(found, fmt.Sprintf("%d calls of the client failed: %v", n, r.Load.Failures()))
	}
	return found
}

package fault

import "time"

// Variable names the environment variable with the control endpoint's address, a loopback host:port.
const Variable = "SEALANE_TEST_FAULTS_ADDR"

// SnapshotVariable names the environment variable that sets after how many log entries a group takes a snapshot. The
// least value is 1.
const SnapshotVariable = "SEALANE_TEST_SNAPSHOT_ENTRIES"

// TrailingVariable names the environment variable that sets how many log entries a group keeps behind its snapshot. The
// least value is 1.
const TrailingVariable = "SEALANE_TEST_TRAILING_ENTRIES"

// BugVariable names the environment variable that plants a bug in a node or an offline command. internal/bug has the
// names.
const BugVariable = "SEALANE_TEST_BUG"

// The points at which a node can be stalled. Other names are accepted, but a node passes only these.
const (
	PointPropose = "propose" // a command is about to be handed to its group
	PointApply   = "apply"   // a committed entry is about to be applied
	PointEffects = "effects" // an entry is applied, and its effects are about to be handed on
	PointReply   = "reply"   // a command's result is about to be returned to its caller
	PointGate    = "gate"    // the last check before a send, that this node still leads, is next
	PointSend    = "send"    // the send gate has allowed the send, and no byte has been written

	PointUpgradeMarked = "upgrade-marked" // all data directories are marked; the control group is not upgraded yet
	PointUpgradeShard  = "upgrade-shard"  // one more shard has been upgraded
)

// Spec is the set of active faults. Setting a Spec replaces the previous one, and the zero Spec clears all faults.
// Durations are nanoseconds in JSON.
type Spec struct {
	Disk   Disk             `json:"disk"`
	Clock  Wall             `json:"clock"`
	Stalls map[string]Pause `json:"stalls,omitempty"` // pauses, by stall point such as PointApply
	// Links holds the network faults by remote host or host:port. The key "*" applies to every other address.
	Links map[string]Link `json:"links,omitempty"`
}

// Disk describes disk faults. They apply to files whose path contains Path.
type Disk struct {
	// Path limits the fault to names that contain it, for example "/log/". Empty: every file.
	Path string `json:"path,omitempty"`
	// SyncDelay is added to every fsync.
	SyncDelay time.Duration `json:"sync_delay,omitempty"`
	// Hang makes writes and fsyncs wait until it is cleared.
	Hang bool `json:"hang,omitempty"`
	// FailSyncs and FailWrites are the numbers of upcoming fsyncs and writes that fail with EIO.
	FailSyncs  int64 `json:"fail_syncs,omitempty"`
	FailWrites int64 `json:"fail_writes,omitempty"`
	// Full makes every operation that needs space fail with ENOSPC, and reports no free space.
	Full bool `json:"full,omitempty"`
	// FreeBytes is reported as the free space; 0 reports the real value.
	FreeBytes uint64 `json:"free_bytes,omitempty"`
}

// Wall describes faults of the wall clock. The monotonic clock is never affected.
type Wall struct {
	// Step is added to the wall clock.
	Step time.Duration `json:"step,omitempty"`
	// DriftPPM is how many microseconds the wall clock gains in each second since the Spec was set; negative where it
	// loses.
	DriftPPM int64 `json:"drift_ppm,omitempty"`
}

// Pause stalls the goroutines that pass a point.
type Pause struct {
	// For is the length of each stall. A negative value stalls until another Spec is set.
	For time.Duration `json:"for"`
	// Times is the number of passes to stall; 0 means all.
	Times int64 `json:"times,omitempty"`
}

// Link describes faults of the connections that this node dials to one remote. Bytes are never reordered or lost: as
// with TCP, a lost segment appears as a long delay.
type Link struct {
	// Each piece of data, in both directions, is delayed by Delay plus a random time of up to Jitter.
	Delay  time.Duration `json:"delay,omitempty"`
	Jitter time.Duration `json:"jitter,omitempty"`
	// LossPercent is the percentage of pieces that are delayed further, by a retransmission timeout.
	LossPercent int `json:"loss_percent,omitempty"`
	// StallWrites and StallReads stop one direction until cleared: nothing is refused, nothing arrives.
	StallWrites bool `json:"hold_writes,omitempty"`
	StallReads  bool `json:"hold_reads,omitempty"`
	// Cut closes the connections that exist and refuses new ones.
	Cut bool `json:"cut,omitempty"`
}

// Report is the endpoint's response to a GET.
type Report struct {
	// Spec is the active Spec.
	Spec Spec `json:"spec"`
	// Counts holds how often each fault has been injected since the process started.
	Counts map[string]uint64 `json:"counts"`
}

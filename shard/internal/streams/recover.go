package streams

import (
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// RecoverWait is the longest time for which a recover holds anything back.
const RecoverWait = 7 * 24 * time.Hour

// recoverGate keeps a Relay from overtaking a recover. The zero value lets everything pass.
type recoverGate struct{ op *record.OperationRecord }

func (t *Tx) recoverGate(l *record.LaneRecord) (recoverGate, error) {
	if !t.Follows(rules.Recovery) {
		return recoverGate{}, nil
	}
	mark, err := record.GetRecord(t.State, record.RecoverKey(l.Namespace, l.Destination), record.DecodeRecoverMark)
	if err != nil || mark == nil {
		return recoverGate{}, err
	}
	op, err := record.LoadOperation(t.State, mark.Namespace, mark.Operation)
	if err != nil || op == nil || op.FirstAt.Add(RecoverWait) < t.Now {
		return recoverGate{}, err
	}
	return recoverGate{op}, nil
}

// checkRecover asks the lane's gate about an entry. Most entries have no ordering key, and save that read.
func (w *relaying) checkRecover(e *record.StreamEntry) (*record.Rejection, error) {
	if e.OrderingKey == "" {
		return nil, nil
	}
	if w.recovering == nil {
		gate, err := w.recoverGate(w.lane)
		if err != nil {
			return nil, err
		}
		w.recovering = &gate
	}
	return w.recovering.check(w.State, e)
}

// check refuses an entry that was published before the recover began, while the recover may still send a message with
// the same ordering key.
func (gate recoverGate) check(r record.Reader, e *record.StreamEntry) (*record.Rejection, error) {
	op := gate.op
	if op == nil || e.At > op.FirstAt {
		return nil, nil
	}
	// Any key may still get a message while the recover selects, or walks through what a disabled lane has missed.
	if op.Selected && !(op.Estimated && op.Recovered.Enabled > 0) {
		queue := record.ReplayQueuePrefix(record.OperationKey(op.Namespace, op.ID))
		queued, err := command.AnyKey(r, append(queue, RecoverQueuePart(record.OrderHash(e.OrderingKey))...))
		if err != nil || !queued {
			return nil, err
		}
	}
	return record.ErrBacklogFull.With("destination",
		"takes the entry once a recover has sent the earlier messages of its ordering key"), nil
}

// partOrdered begins the parts of a recover's queue that hold ordered messages. They sort first, because new messages
// of their keys wait behind them.
const partOrdered byte = 0

// RecoverQueuePart names the part of a recover's queue that holds the messages of the ordering key with this hash.
func RecoverQueuePart(hash [16]byte) string { return string(append([]byte{partOrdered}, hash[:]...)) }

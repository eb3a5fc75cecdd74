package propose

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// decodeResult reads the result that the leader of a group has sent for a command.
func decodeResult(group uint32, command []byte, m *peerv1.CommandResult) (any, error) {
	if group == catalog.ControlGroup {
		return catalogResult(m)
	}
	return shardResult(logcodec.KindOf(command), m)
}

// shardResultOf converts a shard's result to its wire form. shardResult is the inverse.
func shardResultOf(r *command.Result) (*peerv1.ShardResult, error) {
	out := &peerv1.ShardResult{
		Generation:   r.Ref.Generation,
		Attempt:      r.Attempt,
		Index:        r.Index,
		Deduplicated: r.Deduplicated,
		State:        uint32(r.State),
		Removed:      r.Removed,
		At:           int64(r.At),
	}
	if !r.Ref.ID.IsZero() {
		out.MessageId = r.Ref.ID[:]
	}
	if r.Rejected != nil {
		out.Rejected = string(r.Rejected.Reason)
		out.Field = r.Rejected.Field
		out.Detail = r.Rejected.Detail
	}
	if r.Stream != nil {
		out.StreamNumber = new(r.Stream.Value())
		out.Leases = r.Stream.Leases
		out.FirstPublishedAt = int64(r.Stream.FirstPublishedAt)
	}
	if r.Operation == nil {
		return out, nil
	}
	var err error
	step := forwardedStep{OperationRecord: r.Operation}
	if r.Operation.Action == record.ActionRecover && !r.Operation.DryRun {
		step.Page = r.Page
	}
	out.Operation, err = json.Marshal(step)
	return out, err
}

func shardResult(kind record.Kind, m *peerv1.CommandResult) (any, error) {
	in := m.GetShard()
	if in == nil {
		return nil, errors.New("no verdict of a shard")
	}
	r := &command.Result{
		Attempt:      in.GetAttempt(),
		Index:        in.GetIndex(),
		Deduplicated: in.GetDeduplicated(),
		State:        record.GenerationState(in.GetState()),
		Removed:      in.GetRemoved(),
		At:           policy.Time(in.GetAt()),
	}
	r.Ref.Generation = in.GetGeneration()
	if b := in.GetMessageId(); len(b) > 0 {
		if len(b) != len(r.Ref.ID) {
			return nil, fmt.Errorf("message id of %d bytes", len(b))
		}
		copy(r.Ref.ID[:], b)
	}
	if in.GetRejected() != "" {
		r.Rejected = &record.Rejection{
			Reason: record.Reason(in.GetRejected()),
			Field:  in.GetField(),
			Detail: in.GetDetail(),
		}
	}
	if in.StreamNumber != nil {
		r.Stream = command.NewStreamResult(kind, in.GetStreamNumber(), in.GetLeases())
		r.Stream.FirstPublishedAt = policy.Time(in.GetFirstPublishedAt())
	}
	if b := in.GetOperation(); len(b) > 0 {
		var step forwardedStep
		err := json.Unmarshal(b, &step)
		r.Operation = step.OperationRecord
		r.Page = step.Page
		if err != nil {
			return nil, fmt.Errorf("record of an operation: %w", err)
		}
	}
	return r, nil
}

// CommandResults encodes results for the node that forwarded the proposal.
func CommandResults(results []any) ([]*peerv1.CommandResult, error) {
	out := make([]*peerv1.CommandResult, len(results))
	for i, r := range results {
		switch r := r.(type) {
		case *command.Result:
			verdict, err := shardResultOf(r)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, err)
			}
			out[i] = &peerv1.CommandResult{Shard: verdict}
		case *catalog.Result:
			b, err := encodeCatalogResult(r)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", replication.ErrMaybeAccepted, err)
			}
			out[i] = &peerv1.CommandResult{Catalog: b}
		default:
			return nil, fmt.Errorf("%w: a verdict of type %T does not travel", replication.ErrMaybeAccepted, r)
		}
	}
	return out, nil
}

// wireResult is the JSON form in which a control group's result is sent to another node. The receiver rebuilds the
// error from the name of its sentinel.
type wireResult struct {
	Result catalog.Result
	Kind   string              `json:",omitempty"` // name of the sentinel error that the result's error wraps, if any
	Text   string              `json:",omitempty"`
	Quota  *catalog.QuotaError `json:",omitempty"`
}

func encodeCatalogResult(r *catalog.Result) ([]byte, error) {
	t := wireResult{Result: *r}
	if r.Err != nil {
		t.Text = r.Err.Error()
		t.Result.Err = nil
		t.Quota, _ = errors.AsType[*catalog.QuotaError](r.Err)
		for _, sentinel := range catalog.Rejections {
			if errors.Is(r.Err, sentinel.Err) {
				t.Kind = sentinel.Name
			}
		}
	}
	return json.Marshal(t)
}

// remoteVerdict is a rejection by the control group that was received from the leader on another node.
type remoteVerdict struct {
	kind error
	text string
}

func (e *remoteVerdict) Error() string { return e.text }

func (e *remoteVerdict) Unwrap() error { return e.kind }

func catalogResult(m *peerv1.CommandResult) (any, error) {
	var t wireResult
	if err := json.Unmarshal(m.GetCatalog(), &t); err != nil {
		return nil, fmt.Errorf("verdict of the control group: %w", err)
	}
	if t.Text == "" {
		return &t.Result, nil
	}
	if t.Quota != nil && t.Quota.Resource < catalog.NumResources {
		t.Result.Err = &remoteVerdict{t.Quota, t.Text}
		return &t.Result, nil
	}
	for _, sentinel := range catalog.Rejections {
		if sentinel.Name == t.Kind {
			t.Result.Err = &remoteVerdict{sentinel.Err, t.Text}
			return &t.Result, nil
		}
	}
	t.Result.Err = fmt.Errorf("%w: %s", apierr.ErrPeer, t.Text)
	return &t.Result, nil
}

// forwardedStep is the result of a step of an operation. Only a recover needs the items of its page, to pace itself.
type forwardedStep struct {
	*record.OperationRecord
	Page []record.OperationItem `json:",omitempty"`
}

package repeat

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// try repeats one change, unless a change that it depends on was left out.
func (r *run) try(ctx context.Context, c *catalog.UndoneChange) (outcome, error) {
	for _, number := range c.Needs {
		if needed, _, err := catalog.GetUndoneChange(r.Groups.ControlState(), number); err != nil {
			return outcome{}, err
		} else if needed.State == catalog.ChangeLeftOut {
			return outcome{state: catalog.ChangeLeftOut, detail: fmt.Sprintf("it depends on change %d", number)}, nil
		}
	}
	brief, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	if c.ShardCommand != nil {
		return r.byID(brief, c.ShardCommand)
	}
	if c.Command == nil {
		return repeated, nil // only its dependants change anything
	}
	cmd, err := logcodec.DecodeCatalog(c.Command)
	var before catalog.Command
	if err == nil && c.Before != nil {
		before, err = logcodec.DecodeCatalog(c.Before)
	}
	if err != nil {
		return outcome{}, err
	}
	switch cmd := cmd.(type) {
	case *catalog.ApplyDestination:
		before, _ := before.(*catalog.ApplyDestination)
		return repeated, r.definition(brief, c, before, cmd)
	case *catalog.SetPlatform:
		before, _ := before.(*catalog.SetPlatform)
		return repeated, r.platform(brief, before, cmd)
	case *catalog.RegisterOperation:
		id, err := r.register(brief, c, cmd)
		if err != nil || id == "" {
			return outcome{state: catalog.ChangeNeedless, detail: "the restored cluster has none of its messages"}, err
		}
		return r.await(ctx, c, id)
	case *catalog.CreateNamespace:
		// Otherwise the keys and endpoints of a name's new owner would reach the data of the former one.
		_, taken, err := catalog.GetNamespace(r.Groups.ControlState(), cmd.Name)
		if taken && c.Creates {
			err = &refusal{c, fmt.Sprintf("the name %q still belongs to an earlier customer", cmd.Name)}
		}
		if err != nil {
			return outcome{}, err
		}
	}
	result, err := r.Groups.Control.Do(brief, &catalog.RepeatChange{Number: c.Number, Command: cmd})
	if !result.Changed {
		return outcome{state: catalog.ChangeNeedless, settled: true}, err
	}
	return outcome{state: catalog.ChangeRepeated, settled: true}, err
}

// byID repeats a cancellation or a reschedule. It acts on the message's current generation, because the generations
// that replays have made since the restored point are lost.
func (r *run) byID(ctx context.Context, raw []byte) (outcome, error) {
	cmd, err := logcodec.Decode(raw)
	if err != nil {
		return outcome{}, err
	}
	var id record.MessageID
	switch cmd := cmd.(type) {
	case *command.Cancel:
		id = cmd.ID
		cmd.Generation = 0
	case *command.Reschedule:
		id = cmd.ID
		cmd.Generation = 0
	}
	absent := outcome{state: catalog.ChangeNeedless, detail: "the message is from after the restored point"}
	sh, err := r.Groups.ShardFor(id)
	if errors.Is(err, apierr.ErrForeignIncarnation) {
		return absent, nil
	} else if err != nil {
		return outcome{}, err
	}
	switch result, err := sh.Do(ctx, replication.Engine, cmd); {
	case err != nil || result.Rejected == nil:
		return repeated, err
	case result.Rejected.Is(record.ErrMessageNotFound):
		return absent, nil
	default:
		return outcome{state: catalog.ChangeNeedless, detail: apierr.Plain(result.Rejected)}, nil
	}
}

// definition stores the very definition that the former cluster stored, if it replaces the same one. Otherwise a change
// was left out, or a name is reused, and the definition is resolved anew.
func (r *run) definition(ctx context.Context, c *catalog.UndoneChange, before, after *catalog.ApplyDestination) error {
	caller := &access.Caller{Name: after.Actor, Namespace: after.Namespace, Roles: access.Platform}
	ctx = access.With(ctx, caller)
	last, _, err := catalog.Newest(r.Groups.ControlState(), after.Namespace, after.Spec.Name)
	if err != nil {
		return err
	}
	platform, err := r.Definitions.Platform()
	if err != nil {
		return err
	}
	same, takesDefaults := last.Version == 0, after.Spec.Profile == catalog.ProfileCustomer && !c.Doubtful
	if before != nil {
		if same, err = catalog.SameDefinition(last.Spec, before.Spec); err != nil {
			return err
		}
		takesDefaults = after.AdoptsDefaults(before)
	}
	if same && !last.Deleted && (!takesDefaults || bytes.Equal(after.Spec.Defaults, platform.Defaults)) {
		exact := *after
		exact.Edit.Version = last.Version + 1
		// A refusal may come from the internal names of streams, which the two clusters may count differently.
		if v, _, err := r.Installer.ApplyAsIs(ctx, &exact); err == nil || v.Version > 0 {
			return err
		}
	}
	switch {
	case stream.IsStream(after.Spec.Name):
		return r.Streams.Redo(ctx, before, after)
	case stream.IsSubscription(after.Spec.Name):
		return r.Subscriptions.Redo(ctx, before, after)
	}
	return r.Destinations.Redo(ctx, before, after)
}

// platform makes a change of the platform's definition again. Without before, it replaces the whole definition.
func (r *run) platform(ctx context.Context, before, after *catalog.SetPlatform) error {
	present, err := r.Definitions.Platform()
	if err != nil {
		return err
	}
	if before != nil && !after.Delete && !bytes.Equal(before.Spec, present.Spec) {
		was, errWas := definitions.DecodePlatform(catalog.Platform{Spec: before.Spec})
		is, errIs := definitions.DecodePlatform(catalog.Platform{Spec: after.Spec})
		if err := cmp.Or(errWas, errIs); err != nil {
			return err
		}
		merged := changes.Merge(present.Settings, was.Settings, is.Settings)
		if after.Spec, err = (proto.MarshalOptions{Deterministic: true}).Marshal(merged); err != nil {
			return err
		}
	}
	if present.Version > 0 && !after.Delete && bytes.Equal(after.Spec, present.Spec) {
		return nil
	}
	after.Replaces = present.Version
	_, err = r.Groups.Control.Do(ctx, after)
	return err
}

// register returns the ID of the operation that repeats a change, or "" if none is needed. The operation keeps its ID
// if that is free, so that a script which repeats its request still has an effect only once.
func (r *run) register(ctx context.Context, c *catalog.UndoneChange, op *catalog.RegisterOperation) (string, error) {
	begun, ok, err := catalog.GetOperation(r.Groups.ControlState(), c.Operation)
	if err != nil || ok && begun.State != catalog.OperationCancelled {
		return c.Operation, err
	}
	_, taken, err := catalog.GetOperation(r.Groups.ControlState(), op.ID)
	if err != nil {
		return "", err
	}
	if taken {
		owner := op.ID[:strings.IndexByte(op.ID, '/')+1] // empty for the default namespace
		op.ID = fmt.Sprintf("%schange-%d-of-%d", owner, c.Number, r.task.Operation.RegisteredIndex)
	}
	if needed, err := r.Operations.Resurvey(ctx, op); err != nil || !needed {
		return "", err
	}
	result, err := r.Groups.Control.Do(ctx, &catalog.RepeatChange{Number: c.Number, Command: op})
	if err != nil {
		return "", err
	}
	r.Poke()
	return result.Operation.ID, nil
}

// await waits for the end of the operation that repeats a change.
func (r *run) await(ctx context.Context, c *catalog.UndoneChange, id string) (outcome, error) {
	for pause := time.Millisecond; ; pause = min(2*pause, noteEvery) {
		switch o, kept, err := catalog.GetOperation(r.Groups.ControlState(), id); {
		case err != nil || !kept:
			return repeated, err // only an operation that is done leaves the history
		case o.State == catalog.OperationCancelled:
			return outcome{}, &refusal{c, "its operation was cancelled"}
		case o.State == catalog.OperationRejected:
			return outcome{state: catalog.ChangeNeedless, detail: o.Detail}, nil
		case o.State.Done():
			return outcome{state: catalog.ChangeRepeated, detail: o.Detail}, nil
		case pause == noteEvery:
			r.note(ctx, fmt.Sprintf("change %d waits for operation %s", c.Number, convert.PublicOperationID(id)))
		}
		if _, err := r.task.Current(); err != nil {
			return outcome{}, err
		}
		if err := wait.Pause(ctx, pause); err != nil {
			return outcome{}, err
		}
	}
}

package operations

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// operationKind returns an operation's kind, which is the name of the parameter field that is set.
func operationKind(op *sealanev1.Operation) string {
	if f := parametersOf(op); f != nil {
		return string(f.Name())
	}
	return "-"
}

func parametersOf(m proto.Message) protoreflect.FieldDescriptor {
	r := m.ProtoReflect()
	return r.WhichOneof(r.Descriptor().Oneofs().ByName("parameters"))
}

// describeOperation returns an operation's kind followed by its parameters.
func describeOperation(op *sealanev1.Operation) string {
	return operationKind(op) + cli.Prefixed(" ", parameters(op))
}

// parameters formats the parameters that an operation was given as name=value, in the order of the API.
func parameters(op *sealanev1.Operation) string {
	field := parametersOf(op)
	if field == nil {
		return ""
	}
	m := op.ProtoReflect().Get(field).Message()
	var list []string
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		if m.Has(f) || f.Name() == "shard" && !f.HasPresence() { // shard 0 looks unset, but is a real shard
			list = append(list, fmt.Sprintf("%s=%s", f.Name(), parameter(f, m.Get(f))))
		}
	}
	return strings.Join(list, " ")
}

func parameter(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch {
	case f.Name() == "event_types":
		types := make([]string, v.List().Len())
		for i := range types {
			types[i] = cli.Printable(v.List().Get(i).String())
		}
		return strings.Join(types, ",")
	case f.IsList():
		return fmt.Sprintf("(%d)", v.List().Len())
	case f.Message() != nil:
		b, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(v.Message().Interface())
		var text bytes.Buffer
		if err != nil || json.Compact(&text, b) != nil {
			return "?"
		}
		if f.Message().ParentFile().Package() == "google.protobuf" { // a time or a duration
			return strings.Trim(text.String(), `"`)
		}
		return cli.Printable(text.String())
	case f.Enum() != nil:
		if d := f.Enum().Values().ByNumber(v.Enum()); d != nil {
			return string(d.Name())
		}
	}
	return cli.Printable(v.String())
}

// progressText describes an operation's progress in one line.
func progressText(op *sealanev1.Operation) string {
	done, waits := 0, ""
	for _, t := range op.GetTargets() {
		switch {
		case t.GetState() >= sealanev1.TargetState_COMPLETED:
			done++
		case waits == "" && t.GetNote() != "":
			waits = targetName(t) + ": " + cli.Printable(t.GetNote())
		}
	}
	text := ""
	if n := len(op.GetTargets()); n > 0 {
		text = fmt.Sprintf("%d of %d targets done", done, n)
	}
	if p := op.GetProgress(); p.GetMatched() > 0 {
		if text != "" {
			text += ", "
		}
		text += appliedText(op)
		if n := failedIn(op); n > 0 {
			text += fmt.Sprintf(", %d failed", n)
		}
	}
	return text + cli.Prefixed("; ", waits)
}

// failedIn returns the number of items on which an operation failed. It leaves out the messages that a recover skipped
// because their content is gone, since nobody can send those.
func failedIn(op *sealanev1.Operation) uint64 {
	p := op.GetProgress()
	left := p.GetRecover().GetLeftOut()
	return p.GetFailed() - min(p.GetFailed(), left.GetErased()+left.GetPayloadRemoved())
}

// appliedText describes how many items an operation has applied, and the total if that is known.
func appliedText(op *sealanev1.Operation) string {
	p := op.GetProgress()
	_, counted := wordingOf(op)
	switch {
	case op.GetState() == sealanev1.OperationState_CANCELLED && p.GetTotal() <= p.GetMatched() && counted:
		return fmt.Sprintf("%d %s applied before it was cancelled", p.GetApplied(), countNoun(op, p.GetApplied()))
	case ended(op.GetState()) && p.GetTotal() <= p.GetMatched() || !counted:
		return fmt.Sprintf("%d of %d %s applied", p.GetApplied(), p.GetMatched(), countNoun(op, p.GetMatched()))
	case p.GetTotal() == 0:
		return fmt.Sprintf("%d %s applied so far", p.GetApplied(), countNoun(op, p.GetApplied()))
	case p.GetTotalEstimated():
		return fmt.Sprintf("%d of about %d %s applied", p.GetApplied(), p.GetTotal(), countNoun(op, p.GetTotal()))
	}
	return fmt.Sprintf("%d of %d %s applied", p.GetApplied(), p.GetTotal(), countNoun(op, p.GetTotal()))
}

func targetName(t *sealanev1.OperationTarget) string {
	if t.GetControlGroup() {
		return "control group"
	}
	return fmt.Sprintf("shard %d", t.GetShard())
}

// targetTable lists an operation's targets.
func targetTable(targets []*sealanev1.OperationTarget, verbose cli.Verbosity) *cli.Table {
	t := cli.NewTable("TARGET", "STATE", "POSITION", "MATCHED", "APPLIED", "SKIPPED", "FAILED", "NOTE")
	for _, x := range targets {
		p := x.GetProgress()
		t.Add(targetName(x), x.GetState().String(), cmp.Or(x.GetPosition(), "-"), cli.Number(p.GetMatched()),
			cli.Number(p.GetApplied()), cli.Number(p.GetSkipped()),
			cli.Number(p.GetFailed()), cmp.Or(x.GetNote(), x.GetError().GetMessage(), "-"))
	}
	if !verbose {
		t.Omit("POSITION")
	}
	return t
}

// digestTable lists what verify_digests found. It also counts the Raft groups whose replicas differ and the replicas
// that have no digest.
func digestTable(targets []*sealanev1.OperationTarget) (t *cli.Table, differ, missing int) {
	t = cli.NewTable("TARGET", "POSITION", "NODE", "DIGEST", "RESULT")
	for _, x := range targets {
		found := map[string]int{}
		for _, d := range x.GetDigests() {
			if d.GetSha256() != "" {
				found[d.GetSha256()]++
			}
		}
		if len(found) > 1 {
			differ++
		}
		for _, d := range x.GetDigests() {
			result := d.GetState()
			switch {
			case d.GetSha256() == "":
				missing++
			case len(found) > 1 && found[d.GetSha256()] <= len(x.GetDigests())/2:
				result = "DIFFERS"
			default:
				result = "EQUAL"
			}
			t.Add(targetName(x), cmp.Or(d.GetPosition(), "-"), d.GetNodeId(),
				cmp.Or(fmt.Sprintf("%.16s", d.GetSha256()), "-"), result)
		}
	}
	return t, differ, missing
}

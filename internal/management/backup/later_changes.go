package backup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// changeList turns the control group's commands into the rows of a Later. Every change gets a row, also one that a
// later row reverses, because the changes between the two may depend on it.
type changeList struct {
	Later
	control catalog.Reader // the state before the next command, unless inexact is set
	at      time.Time      // of the round that is being read

	// inexact means that control is no longer kept up to date. requested then has the definitions that came since.
	inexact   bool
	requested map[catalog.Name]*catalog.Destination

	deleted       map[catalog.Name]bool // by the name that a row shows, which is empty for a namespace
	selections    map[string]bool       // the registered IDs of the listed cancellations and purges
	clusterPaused bool
}

const (
	wholeNamespace = "the namespace"
	wholeCluster   = "the cluster"
	// The first resume of a restored cluster lifts only the restore's own pause.
	operatorsPause = "the cluster, with a second `cluster resume` at the end"
)

// begin starts the list at the restored state.
func (l *changeList) begin(control catalog.Reader, at time.Time) error {
	*l = changeList{
		control:    control,
		at:         at,
		requested:  map[catalog.Name]*catalog.Destination{},
		deleted:    map[catalog.Name]bool{},
		selections: map[string]bool{},
	}
	pause, err := catalog.GetPause(control, "")
	if err != nil {
		return err
	}
	l.clusterPaused = pause.Stops()
	// The parts of a cancellation across destinations get no rows, so one that is under way needs its own.
	open, err := catalog.OpenOperations(control)
	for _, o := range open {
		if o.Kind == controlops.CancelSweep {
			l.noteOperation(&catalog.RegisterOperation{ID: o.ID, Kind: o.Kind, Params: o.Params})
		}
	}
	return err
}

func (l *changeList) add(kind, namespace, format string, args ...any) {
	l.Changes = append(l.Changes, Change{At: l.at, Kind: kind, Namespace: namespace, Of: fmt.Sprintf(format, args...)})
}

// definitionBefore returns the definition that a command would replace, or nil.
func (l *changeList) definitionBefore(command catalog.Command) (*catalog.Destination, error) {
	c, ok := command.(*catalog.ApplyDestination)
	if !ok {
		return nil, nil
	}
	if spec := l.requested[catalog.Name{Namespace: c.Namespace, Name: c.Spec.Name}]; spec != nil {
		return spec, nil
	}
	v, ok, err := catalog.Newest(l.control, c.Namespace, c.Spec.Name)
	if err != nil || !ok || v.Deleted {
		return nil, err
	}
	return &v.Spec, nil
}

// note lists a command that has taken effect. before is the result of definitionBefore.
func (l *changeList) note(command catalog.Command, before *catalog.Destination, result *catalog.Result) {
	switch c := command.(type) {
	case *catalog.CreateAPIKey:
		l.add("creation", c.Grant.Namespace, "API key %s", c.Grant.ID)
	case *catalog.RevokeAPIKey:
		l.add("revocation", "", "API key %s", c.ID)
	case *catalog.RevokeFileKey:
		l.add("revocation", "", "API key %s", c.ID)
	case *catalog.RevokeNamespace:
		l.add("revocation", c.Name, wholeNamespace)
	case *catalog.UpdateNamespace:
		l.add("change", c.Name, wholeNamespace)
	case *catalog.CreateNamespace:
		if n := result.Namespace; n != nil && !n.Reopened.IsZero() || n == nil && c.Reopen {
			l.add("change", c.Name, "the namespace was reopened after its revocation")
		} else {
			l.noteCreation(catalog.Name{Namespace: c.Name})
		}
	case *catalog.AgeGraces:
		for _, name := range result.Deleted {
			l.noteDeletion(catalog.Name{Namespace: name})
		}
	case *catalog.SetPlatform:
		l.add("change", "", "the platform")
	case *catalog.DeleteDestination:
		l.noteDeletion(catalog.Name{Namespace: c.Namespace, Name: definitionName(c.Name)})
	case *catalog.ApplyDestination:
		l.noteDefinition(c, before)
	case *catalog.RegisterOperation:
		l.noteOperation(c)
	}
}

func definitionName(key string) string {
	switch {
	case stream.IsStream(key):
		return "stream " + stream.Name(key)
	case stream.IsSubscription(key):
		return "subscription " + stream.Name(key)
	}
	return "destination " + key
}

func (l *changeList) noteCreation(n catalog.Name) {
	if l.deleted[n] {
		l.add("reuse", n.Namespace, "the name of %s", cmp.Or(n.Name, wholeNamespace))
	} else {
		l.add("creation", n.Namespace, "%s", cmp.Or(n.Name, wholeNamespace))
	}
	delete(l.deleted, n)
}

func (l *changeList) noteDeletion(n catalog.Name) {
	l.deleted[n] = true
	l.add("deletion", n.Namespace, "%s", cmp.Or(n.Name, "the namespace, for good"))
}

func (l *changeList) noteDefinition(c *catalog.ApplyDestination, before *catalog.Destination) {
	if l.inexact {
		l.requested[catalog.Name{Namespace: c.Namespace, Name: c.Spec.Name}] = &c.Spec
	}
	shown := catalog.Name{Namespace: c.Namespace, Name: definitionName(c.Spec.Name)}
	if before == nil || l.deleted[shown] {
		l.noteCreation(shown)
		return
	}
	l.add("change", c.Namespace, "%s: %s", shown.Name, strings.Join(changedParts(*before, c.Spec), ", "))
}

// changedParts says how two versions of a definition differ, without showing a URL or a secret.
func changedParts(before, after catalog.Destination) (parts []string) {
	oldTarget, errOld := kinds.TargetOf(&before)
	newTarget, errNew := kinds.TargetOf(&after)
	if errOld == nil && errNew == nil && !stream.IsKey(after.Name) {
		if oldTarget.LaneKey() != newTarget.LaneKey() {
			parts = append(parts, "new URL or address")
		}
		if !reflect.DeepEqual(oldTarget.Secrets(), newTarget.Secrets()) {
			parts = append(parts, "new secret")
		}
	}
	switched := before.SwitchedOff != after.SwitchedOff
	before.SwitchedOff = after.SwitchedOff
	before.OffByPlatform = after.OffByPlatform
	before.Given = after.Given // it has the switch too
	oldText, _ := json.Marshal(before)
	newText, _ := json.Marshal(after)
	if len(parts) == 0 && (!switched || !bytes.Equal(oldText, newText)) {
		parts = append(parts, "other settings")
	}
	switch {
	case switched && after.SwitchedOff:
		parts = append(parts, "switched off")
	case switched:
		parts = append(parts, "switched on")
	}
	return parts
}

func (l *changeList) noteOperation(c *catalog.RegisterOperation) {
	namespace := c.Params.Namespace
	switch c.Kind {
	case controlops.PauseCluster, controlops.ResumeCluster:
		l.noteClusterPause(c.Kind == controlops.PauseCluster)
	case controlops.PauseNamespace:
		l.add("pause", namespace, wholeNamespace)
	case controlops.ResumeNamespace:
		l.add("resume", namespace, wholeNamespace)
	case controlops.SuspendNamespace:
		l.add("deletion", namespace, "the namespace, with a grace")
	case controlops.RestoreNamespace:
		l.add("change", namespace, "the namespace was restored after its deletion")
	case controlops.CancelSweep:
		scope := "all destinations"
		if namespace == "" {
			scope = "all namespaces"
		}
		l.noteSelection("cancellation", "messages of "+scope, c.ID, c.Params.Each)
	case controlops.CancelOperation:
		if l.selections[c.Params.Operation] {
			l.add("change", "", "operation %s was stopped before its end", strings.TrimPrefix(c.Params.Operation, "/"))
		}
	}
	if w := c.Work; w != nil && !w.DryRun && !w.Part {
		l.noteWork(c.ID, w)
	}
}

// noteClusterPause lists only the net change of the cluster's pause. An operator who repeated a resume in the middle of
// the list would end the restore's own pause too early.
func (l *changeList) noteClusterPause(paused bool) {
	if paused == l.clusterPaused {
		return
	}
	l.clusterPaused = paused
	ofCluster := func(c Change) bool { return c.Of == wholeCluster || c.Of == operatorsPause }
	reversed := slices.IndexFunc(l.Changes, ofCluster)
	switch {
	case reversed >= 0:
		l.Changes = slices.Delete(l.Changes, reversed, reversed+1)
	case paused:
		l.add("pause", "", wholeCluster)
	default:
		l.add("resume", "", operatorsPause)
	}
}

// noteWork lists an operation on lanes or messages. It leaves out those that send again: the receivers have what was
// sent, and a repeat would only make duplicates.
func (l *changeList) noteWork(id string, w *controlops.Work) {
	name := definitionName(w.Destination)
	if w.RemovesDestination() {
		l.noteDeletion(catalog.Name{Namespace: w.Namespace, Name: name})
		return
	}
	lanes := name
	if !w.AllSlots {
		lanes = fmt.Sprintf("slot %d of %s", w.Slot, name)
	}
	switch w.Kind {
	case controlops.Erase:
		if !w.ErasesMany() {
			l.add("erasure", w.Namespace, "entry %d-%d of %s", w.Slot, w.Offset, name)
		} else if ids := append(w.EventIDs(), filterOf(w)...); len(ids) > 0 {
			l.add("erasure", w.Namespace, "%s", strings.Join(ids, " "))
		}
	case controlops.DeleteNamespace:
		l.noteDeletion(catalog.Name{Namespace: w.Destination})
	case controlops.CloseLane:
		l.add("deletion", w.Namespace, "the lanes of %s", lanes)
	case controlops.PauseLane:
		l.add("pause", w.Namespace, "%s", lanes)
	case controlops.ResumeLane:
		if w.SkipMissed {
			lanes += ", with --skip-missed"
		}
		l.add("resume", w.Namespace, "%s", lanes)
	case controlops.Seek:
		l.add("change", w.Namespace, "%s: seek to %s", lanes, w.SeekTo)
	case controlops.RepinMessages:
		l.noteSelection("change", "repin of "+name, id, w)
	case controlops.Resolve:
		l.noteSelection("change", "verdict on uncertain attempts", id, w)
	case controlops.AbandonExport:
		l.noteSelection("change", "abandoned exports", id, w)
	case controlops.CancelMessages:
		l.noteSelection("cancellation", "messages of "+name, id, w)
	case controlops.Purge:
		l.noteSelection("purge", "dead letters", id, w)
	}
}

// noteSelection lists an operation with its filter, since the restored cluster has no record of the operation.
func (l *changeList) noteSelection(kind, what, id string, w *controlops.Work) {
	if w.DryRun {
		return
	}
	l.selections[id] = true
	if filter := filterOf(w); len(filter) > 0 {
		what += " (" + strings.Join(filter, " ") + ")"
	}
	l.add(kind, w.Namespace, "%s, by operation %s", what, strings.TrimPrefix(id, w.Namespace+"/"))
}

// filterOf returns what an operation selects, in the words of the command that starts it.
func filterOf(w *controlops.Work) (words []string) {
	add := func(given bool, format string, args ...any) {
		if given {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	at := func(t policy.Time) string { return time.Unix(0, int64(t)).UTC().Format(time.RFC3339Nano) }
	f, event := &w.Filter, "failed"
	if w.Kind == controlops.CancelMessages {
		event = "accepted"
	}
	for _, id := range w.Messages {
		words = append(words, id.String())
	}
	add(f.Destination != "", "--%s", definitionName(f.Destination))
	add(f.State != 0, "--state %s", f.State)
	add(f.Reason != 0, "--failed-for %s", f.Reason)
	add(f.ErrorClass != "", "--error-class %q", f.ErrorClass)
	add(f.Error != "", "--error %q", f.Error)
	add(f.ErrorHash != 0 || f.CauseHash != 0, "--selector of one row of a count")
	add(f.EventType != "", "--event-type %q", f.EventType)
	add(f.FailedAfter != 0, "--%s-after %s", event, at(f.FailedAfter))
	before := f.FailedBefore
	if w.Withdraws && (before == 0 || before > w.AsOf) {
		before = w.AsOf // or a repeat would also withdraw the events that have been published since
	}
	add(before != 0, "--%s-before %s", event, at(before))
	add(f.DeliverAfter != 0, "--deliver-after %s", at(f.DeliverAfter))
	add(w.IncludeHeld, "--include-held")
	add(w.Undo, "--undo")
	return words
}

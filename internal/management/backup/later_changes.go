package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// changeList turns commands into undone changes. Every change is kept, also one that a later one reverses, because the
// changes between the two may depend on it, and either may be the mistake.
type changeList struct {
	Later
	undone  catalog.Undone
	kept    *pagedState    // the restored state of the control group
	former  catalog.Reader // the former cluster's state, unless inexact is set
	inexact bool           // former is no longer kept up to date
	suffix  string         // ends the description of a change that a later cluster has made
	point   policy.Time
	mistake string // the ID of the operation that the point was chosen to precede

	// These say which changes later ones depend on.
	deleted     map[catalog.Name]bool // by the name that a row shows, which is empty for a namespace
	creations   map[string]uint64     // by namespace
	suspensions map[string]uint64     // by namespace
	selections  map[string]uint64     // by the ID of a cancellation, a purge or the like
	rollout     uint64                // the last apply_endpoint_defaults
}

const wholeNamespace = "the namespace"

func newChangeList(kept *pagedState, p *Point, began time.Time) (*changeList, error) {
	undone, err := catalog.GetUndone(kept)
	undone.Automatic = p.newest && (undone.Waiting == 0 || undone.Automatic)
	return &changeList{
		Counts:      map[string]int{},
		undone:      undone,
		kept:        kept,
		former:      kept,
		point:       policy.Time(began.UnixNano()),
		mistake:     p.Operation,
		deleted:     map[catalog.Name]bool{},
		creations:   map[string]uint64{},
		suspensions: map[string]uint64{},
		selections:  map[string]uint64{},
	}, err
}

// draft is an undone change that is not stored yet.
type draft struct {
	catalog.UndoneChange
	command, before catalog.Command
	marks           []catalog.Mark
}

func (d *draft) describe(kind, namespace, format string, args ...any) {
	d.Kind = kind
	d.Namespace = namespace
	d.Of = fmt.Sprintf(format, args...)
}

// next returns the number that the next change gets.
func (l *changeList) next() uint64 { return l.undone.Count + 1 }

// keep stores a change, unless it was not described, and so is none.
func (l *changeList) keep(d *draft) (err error) {
	if d.Kind == "" {
		return nil
	}
	if creation := l.creations[d.Namespace]; creation != 0 && creation != l.next() && d.ShardCommand == nil {
		d.Needs = append(d.Needs, creation)
	}
	d.Of += l.suffix
	if d.command != nil {
		d.Command, err = logcodec.AppendCatalog(nil, d.command)
	}
	if err == nil && d.before != nil {
		d.Before, err = logcodec.AppendCatalog(nil, d.before)
	}
	if err != nil {
		return err
	}
	if err := l.undone.Keep(l.kept, &d.UndoneChange, d.marks); err != nil {
		return err
	}
	l.Counts[d.Kind]++
	if len(l.Changes) < maxShown {
		l.Changes = append(l.Changes, Change{d.Number, time.Unix(0, int64(d.At)).UTC(), d.Kind, d.Namespace, d.Of})
	}
	return l.kept.commitIfFull()
}

// noteByID keeps a shard's cancellation or reschedule. restored finds its message, for the description.
func (l *changeList) noteByID(d *draft, restored func(record.MessageID) (*record.Message, error)) error {
	decoded, err := logcodec.Decode(d.ShardCommand)
	if err != nil {
		return err
	}
	var id record.MessageID
	switch c := decoded.(type) {
	case *command.Cancel:
		id = c.ID
		d.Kind = "cancellation"
		d.marks = []catalog.Mark{{Subject: catalog.SubjectOfMessage(id)}}
	case *command.Reschedule:
		id = c.ID
		d.Kind = "reschedule"
		if !strings.HasPrefix(c.RequestID, catalog.OutboxRequest) {
			d.marks = []catalog.Mark{{
				Subject:   catalog.SubjectOfMessage(id),
				Effect:    catalog.MarkReschedules,
				DeliverAt: c.DeliverAt,
				ExpireAt:  c.ExpireAt,
			}}
		}
	}
	d.Of = "message " + id.String()
	m, err := restored(id)
	if err != nil {
		return err
	}
	if m != nil {
		d.describe(d.Kind, m.Namespace, "%s of %s", d.Of, definitionName(m.Destination))
	}
	return l.keep(d)
}

// replacedBy returns a command that would store the definition which another is about to replace, or nil.
func (l *changeList) replacedBy(next catalog.Command) (catalog.Command, error) {
	if l.inexact {
		return nil, nil
	}
	switch c := next.(type) {
	case *catalog.SetPlatform:
		p, _, err := catalog.GetPlatform(l.former, 0)
		return &catalog.SetPlatform{Spec: p.Spec}, err
	case *catalog.ApplyDestination:
		v, ok, err := catalog.Newest(l.former, c.Namespace, c.Spec.Name)
		if ok && !v.Deleted {
			return &catalog.ApplyDestination{Namespace: c.Namespace, Spec: v.Spec}, err
		}
		return nil, err
	}
	return nil, nil
}

// note keeps the command of an entry, which has taken effect. before is the result of replacedBy.
func (l *changeList) note(e *catalog.Entry, before catalog.Command, result *catalog.Result) error {
	d := &draft{At: e.Stamp, Index: e.Index, Doubtful: l.inexact, command: e.Commands[0], before: before}
	switch c := d.command.(type) {
	case *catalog.CreateAPIKey:
		d.Actor = c.Actor
		d.describe("creation", c.Namespace, "API key %s", c.ID)
	case *catalog.RevokeAPIKey:
		d.Actor = c.Actor
		d.describe("revocation", "", "API key %s", c.ID)
		if result.APIKey != nil {
			d.Namespace = result.APIKey.Namespace
		}
	case *catalog.RevokeFileKey:
		d.Actor = c.Actor
		d.describe("revocation", "", "API key %s", c.ID)
	case *catalog.RevokeNamespace:
		d.Actor = c.Actor
		d.describe("revocation", c.Name, wholeNamespace)
	case *catalog.UpdateNamespace:
		d.Actor = c.Actor
		d.describe("change", c.Name, wholeNamespace)
	case *catalog.CreateNamespace:
		d.Actor = c.Actor
		l.describeCreation(d, c, result.Namespace)
	case *catalog.SetPlatform:
		d.Actor = c.Actor
		d.describe("change", "", "the platform%s", changedPlatform(before, c))
	case *catalog.ApplyDestination:
		d.Actor = c.Actor
		l.describeDefinition(d, c)
	case *catalog.DeleteDestination:
		// The restored destination may have messages that the former one had sent by then, so this needs force.
		w := &controlops.Work{Kind: controlops.CloseLane, Namespace: c.Namespace, Destination: c.Name, AllSlots: true}
		w.Verdict = command.ResolveDeadLetter
		w.Party = c.Party
		id := strings.TrimPrefix(fmt.Sprintf("%s/delete-%d", c.Namespace, e.Index), catalog.DefaultNamespace+"/")
		return l.noteOperation(d, catalog.NewWorkOperation(id, w, c.Actor, "it was deleted before the restore"))
	case *catalog.AgeGraces:
		return l.noteEndedGraces(d, result.Deleted)
	case *catalog.RegisterOperation:
		return l.noteOperation(d, c)
	}
	return l.keep(d)
}

func (l *changeList) noteEndedGraces(tick *draft, namespaces []string) error {
	for _, name := range namespaces {
		d := *tick
		if suspension := l.suspensions[name]; suspension != 0 {
			d.Needs = []uint64{suspension}
		}
		w := &controlops.Work{Kind: controlops.DeleteNamespace, Destination: name}
		id := fmt.Sprintf("/delete-%s-%d", name, d.Index)
		if err := l.noteOperation(&d, catalog.NewWorkOperation(id, w, "", "its grace has ended")); err != nil {
			return err
		}
	}
	return nil
}

// describeCreation describes a CreateNamespace. made is its result, or nil if that is not known.
func (l *changeList) describeCreation(d *draft, c *catalog.CreateNamespace, made *catalog.Namespace) {
	name := catalog.Name{Namespace: c.Name}
	switch {
	case made != nil && !made.Reopened.IsZero():
		d.describe("change", c.Name, "the namespace was reopened after its revocation")
	case made == nil && !l.deleted[name]:
		d.describe("change", c.Name, "the namespace was created or reopened")
	default:
		l.describeFirst(d, name, wholeNamespace)
		d.Doubtful = false
		d.Creates = true
		l.creations[c.Name] = l.next()
		subject := catalog.SubjectOfTarget(c.Name, "")
		d.marks = []catalog.Mark{{Subject: subject, After: d.At, Effect: catalog.MarkDisowns}}
	}
}

func (l *changeList) describeFirst(d *draft, n catalog.Name, shown string) {
	d.describe("creation", n.Namespace, "%s", shown)
	if l.deleted[n] {
		d.describe("reuse", n.Namespace, "the name of %s", shown)
	}
	delete(l.deleted, n)
}

func (l *changeList) describeDefinition(d *draft, c *catalog.ApplyDestination) {
	name := catalog.Name{Namespace: c.Namespace, Name: definitionName(c.Spec.Name)}
	before, existed := d.before.(*catalog.ApplyDestination)
	switch {
	case l.inexact:
		d.describe("change", c.Namespace, "%s was created or changed", name.Name)
	case !existed:
		l.describeFirst(d, name, name.Name)
	default:
		d.describe("change", c.Namespace, "%s: %s", name.Name, changedParts(&before.Spec, &c.Spec))
		if c.AdoptsDefaults(before) && l.rollout != 0 {
			d.Needs = []uint64{l.rollout}
		}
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

package catalog

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
)

// An operator can pause the cluster or a namespace. The command that registers the operation also changes the Pause
// record and raises Pauses.Version. The leader of the control group then copies the records to every shard, and
// proposes ReachPauses, which completes the operation. The same happens after a restore and when shards are added.
//
// These operations have an index and a limit of their own, and are not among OpenOperations. So no other work can keep
// an operator from pausing.

// The first bytes of the state keys for pauses. The other state keys are listed with keyMeta.
const (
	keyPause          byte = 0x60 // namespace, empty for the cluster -> Pause
	keyPauseOperation byte = 0x61 // sequence -> id of an operation whose change has not reached every shard
)

const (
	// maxOpenPauses bounds the pause operations that have not reached every shard yet. Operations on the whole cluster
	// may exceed that limit by pauseRoom. While a shard is behind, they get as much again, and so do the namespaces
	// that do not wait for that shard.
	maxOpenPauses = 1000
	pauseRoom     = 100
)

// Pause says why a namespace or the cluster sends nothing. A record without any reason is not stored.
type Pause struct {
	Namespace string `json:"namespace,omitempty"` // empty for the cluster
	By        Audit  `json:"by,omitzero"`         // the operator's pause, if there is one
	Suspended bool   `json:"suspended,omitempty"` // the namespace waits for its deletion
	Kept      bool   `json:"kept,omitempty"`      // the namespace has a Grace
}

// Stops reports whether the shards must admit no attempt and no lease.
func (p *Pause) Stops() bool { return p.Suspended || !p.By.IsZero() }

// Pauses says which version of the Pause records has been copied to the shards.
type Pauses struct {
	Version uint64 `json:"version"` // the log index of the last change
	Reached uint64 `json:"reached"` // the Version that the first Shards shards have
	Shards  uint32 `json:"shards"`
	Waiting string `json:"waiting,omitempty"` // why a shard does not have Version yet
	// Tried is the Version that all shards have except those in Behind. Both are zero once every shard has it, and
	// before apply version 14; see pause_shards.go.
	Tried  uint64   `json:"tried,omitempty"`
	Behind []uint32 `json:"behind,omitempty"`
}

// PausesPending reports whether some shard may lack the last change of a pause.
func (c *Cluster) PausesPending() bool {
	return c.Pauses.Version != 0 && (c.Pauses.Reached != c.Pauses.Version || c.Pauses.Shards != c.Shards)
}

// ReachPauses records that the first Shards shards have the Pause records of Version. If Waiting is set, it is the
// reason for a delay, and only the shards outside Behind have them. Without Behind, none is known to have them.
type ReachPauses struct {
	Version uint64
	Shards  uint32
	Waiting string
	Behind  []uint32 // from apply version 14
}

func pauseKey(namespace string) []byte { return append([]byte{keyPause}, namespace...) }

// GetPause reads the Pause of a namespace, or with an empty name that of the cluster.
func GetPause(r Reader, namespace string) (Pause, error) {
	p, _, err := get[Pause](r, pauseKey(namespace))
	p.Namespace = namespace
	return p, err
}

// EachPause calls fn with every stored Pause, that of the cluster first.
func EachPause(r Reader, fn func(*Pause)) error {
	return r.Scan([]byte{keyPause}, []byte{keyPause + 1}, false, func(k, b []byte) (bool, error) {
		var p Pause
		if err := json.Unmarshal(b, &p); err != nil {
			return false, fmt.Errorf("%w: key %x: %w", ErrCorrupt, k, err)
		}
		fn(&p)
		return true, nil
	})
}

// savePause stores or removes a Pause record, and raises Pauses.Version so that the change is copied to the shards.
func savePause(st State, m *meta, p Pause) error {
	c, _, err := GetCluster(st)
	if err != nil {
		return err
	}
	c.Pauses.Version = m.index
	if err := put(st, []byte{keyCluster}, c); err != nil {
		return err
	}
	if m.version.Has(rules.PausesByShard) {
		if err := st.Set(append(sequenceKey(keyPauseChange, m.index), p.Namespace...), nil); err != nil {
			return err
		}
	}
	if p == (Pause{Namespace: p.Namespace}) {
		return st.Delete(pauseKey(p.Namespace))
	}
	return put(st, pauseKey(p.Namespace), p)
}

// forgetPause removes the pause of a deleted namespace, so that the name's next owner does not inherit it.
func forgetPause(st State, m *meta, namespace string) error {
	_, stored, err := st.Get(pauseKey(namespace))
	if err != nil || !stored {
		return err
	}
	return savePause(st, m, Pause{Namespace: namespace})
}

// changesPause reports whether the operation that is being registered changes a Pause. While the cluster is paused
// after a restore, a resume_cluster lifts only that pause, which is not a Pause record, unless it is a repeated one.
func (c *RegisterOperation) changesPause(r Reader, m *meta) (bool, error) {
	if c.Kind != controlops.ResumeCluster || !m.version.Has(rules.Pauses) {
		return c.Kind.Pauses(), nil
	}
	cluster, _, err := GetCluster(r)
	return !cluster.AwaitsResume || m.repeating, err
}

// pauseLimit returns how many pause operations may be open, when one on a namespace or on the cluster is registered.
func pauseLimit(r Reader, namespace string) (int, error) {
	cluster, _, err := GetCluster(r)
	if err != nil {
		return 0, err
	}
	heldUp, err := cluster.Pauses.delayed(r, namespace)
	limit := maxOpenPauses
	if namespace == "" {
		limit += pauseRoom
	}
	if len(cluster.Pauses.Behind) > 0 && (namespace == "" || !heldUp) {
		limit += pauseRoom
	}
	return limit, err
}

// registerPause completes RegisterOperation for an operation that changes a Pause.
func registerPause(st State, m *meta, o *Operation) (Result, error) {
	limit, err := pauseLimit(st, o.Params.Namespace)
	if err != nil {
		return Result{}, err
	}
	open, err := firstKeys(st, []byte{keyPauseOperation}, limit)
	if err != nil {
		return Result{}, err
	}
	if len(open) == limit {
		verdict := fmt.Errorf("%w: %d changes of pauses wait for a shard", ErrTooManyOperations, limit)
		return Result{Err: verdict}, nil
	}
	p, err := GetPause(st, o.Params.Namespace)
	if err != nil {
		return Result{}, err
	}
	before := p
	if verdict, err := o.changePause(st, m, &p); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if err := savePause(st, m, p); err != nil {
		return Result{}, err
	}
	target := OperationTarget{Group: ControlGroup, State: TargetApplying, Matched: 1, Applied: 1}
	if p == before {
		target.Applied = 0
		target.Skipped = 1
	}
	if target.Detail, err = o.remainingPauses(st, &before); err != nil {
		return Result{}, err
	}
	o.Targets = []OperationTarget{target}
	o.State = OperationApplying
	o.ChangesPause = true
	if err := evictOperation(st, m, nil, o.owner()); err != nil {
		return Result{}, err
	}
	if err := numberOperation(st, m, o); err != nil {
		return Result{}, err
	}
	return saveOperation(st, m, o)
}

// changePause applies an operation to the record of its namespace or of the cluster.
func (o *Operation) changePause(st State, m *meta, p *Pause) (verdict, err error) {
	if o.Kind == controlops.RestoreNamespace {
		return restoreNamespace(st, m, o, p)
	}
	if _, verdict, err := liveNamespace(st, m, p.Namespace); verdict != nil || err != nil {
		return verdict, err
	}
	switch o.Kind {
	case controlops.SuspendNamespace:
		return suspendNamespace(st, m, o, p)
	case controlops.ResumeCluster, controlops.ResumeNamespace:
		if p.By.IsZero() && o.Kind == controlops.ResumeCluster {
			return ErrNotPaused, nil
		}
		p.By = Audit{}
	default:
		if p.By.IsZero() { // a second pause keeps the reason of the first
			p.By = m.audit(o.Actor, o.Reason)
		}
	}
	return nil, nil
}

// remainingPauses returns a note for the caller of an applied operation about pauses that the caller may not expect:
// those still in force after a resume or a restore, or, for a pause, an earlier pause that was already in force.
func (o *Operation) remainingPauses(r Reader, before *Pause) (string, error) {
	if o.Kind == controlops.SuspendNamespace {
		return "", nil
	}
	if o.Kind == controlops.PauseCluster || o.Kind == controlops.PauseNamespace {
		if before.By.IsZero() {
			return "", nil
		}
		return truncateDetail("it was paused already by " + before.By.String()), nil
	}
	var notes []string
	if o.Kind == controlops.ResumeNamespace && before.By.IsZero() {
		notes = append(notes, "the namespace was not paused")
	}
	if name := o.Params.Namespace; name != "" {
		own, err := GetPause(r, name)
		if err != nil {
			return "", err
		}
		if own.Suspended {
			notes = append(notes, "the namespace is still deleted")
		}
		if !own.By.IsZero() {
			notes = append(notes, "the namespace is still paused by "+own.By.String())
		}
	}
	cluster, err := GetPause(r, "")
	if !cluster.By.IsZero() {
		notes = append(notes, "the cluster is still paused by "+cluster.By.String())
	}
	return truncateDetail(strings.Join(notes, "; ")), err
}

func (c *ReachPauses) apply(st State, m *meta) (Result, error) {
	cluster, _, err := GetCluster(st)
	if err != nil {
		return Result{}, err
	}
	p := &cluster.Pauses
	if c.Version < max(p.Reached, p.Tried) || c.Version > p.Version {
		return Result{Err: fmt.Errorf("%w: the pauses are at version %d", ErrStale, p.Version)}, nil
	}
	p.Waiting = truncateDetail(c.Waiting)
	switch {
	case c.Waiting == "":
		if err := forgetPauseChanges(st, p.Reached, c.Version); err != nil {
			return Result{}, err
		}
		*p = Pauses{Version: p.Version, Reached: c.Version, Shards: c.Shards}
		err = completePauses(st, m, p, c.Version)
	case len(c.Behind) > 0 && m.version.Has(rules.PausesByShard):
		p.Tried = c.Version
		p.Behind = c.Behind
		err = completePauses(st, m, p, c.Version)
	}
	if err != nil {
		return Result{}, err
	}
	return Result{Changed: true}, put(st, []byte{keyCluster}, cluster)
}

// completePauses completes the open pause operations that were registered up to the given Pauses.Version, and that need
// no shard that is behind.
func completePauses(st State, m *meta, p *Pauses, version uint64) error {
	open, err := readOperations(st, []byte{keyPauseOperation}, []byte{keyPauseOperation + 1}, false, unlimited)
	for i := 0; i < len(open) && err == nil && open[i].RegisteredIndex <= version; i++ {
		var heldUp bool
		if heldUp, err = p.delayed(st, open[i].Params.Namespace); heldUp || err != nil {
			continue
		}
		open[i].State = OperationCompleted
		open[i].Targets[0].State = TargetCompleted
		_, err = saveOperation(st, m, &open[i])
	}
	return err
}

package catalog

import (
	"bytes"

	"encoding/binary"
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// State is the ordered key-value store that the state machine reads and writes. A batch of package storage implements
// it.
type State interface {
	Reader
	Set(key, value []byte) error
	Delete(key []byte) error
}

// Reader is the read side of State.
type Reader interface {
	Get(key []byte) (value []byte, ok bool, err error)
	Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (more bool, err error)) error
}

// Errors with which apply refuses a command or stops the control group.
var (
	// ErrNotFound means that the namespace has no such destination, stream or subscription.
	ErrNotFound = errors.New("catalog: destination not found")
	// ErrSpreadFixed means that a definition tried to change lane.spread. The spread is fixed when a destination is
	// first applied, because it decides which shards hold the destination's messages.
	ErrSpreadFixed = errors.New("catalog: spread cannot change after the first apply")
	// ErrFull means that the cluster has as many definitions as it may (see DefinitionLimit), or that a limit on
	// subscriptions or listeners is reached.
	ErrFull = errors.New("catalog: too many destinations")
	// ErrUnknownCommand stops the control group at an entry this build does not know.
	ErrUnknownCommand = errors.New("catalog: unknown command")
	// ErrCorrupt marks state that the machine cannot have written.
	ErrCorrupt = errors.New("catalog: corrupt state")
	// ErrForeignState means that the state belongs to another cluster incarnation, or was made with another number of
	// shards.
	ErrForeignState = errors.New("catalog: state belongs to another cluster")
	// ErrInvalid means that a command has an invalid ID, state or number. The text names the field and the limit.
	// Retrying does not help.
	ErrInvalid = errors.New("catalog: invalid command")
	// ErrStale means that a command expects a version other than the recorded one. Read the state again before
	// retrying.
	ErrStale = errors.New("catalog: the state has moved on")
)

// Bounds on the destinations, streams and subscriptions of a cluster together.
const (
	// MaxDestinations is the bound before apply version 11. Before version 9, deleted definitions count too.
	MaxDestinations = 200_000
	// DefinitionLimit is the bound from apply version 11 on. It gives each of GrownNamespaceLimit namespaces a stream
	// and two endpoints, each of which is a destination and a subscription.
	DefinitionLimit = 5 * GrownNamespaceLimit
)

// Entry is one entry of the control group's log.
type Entry struct {
	Index    uint64
	Stamp    policy.Time
	Commands []Command
}

// Command is one command in an Entry. Only the types of this package implement it.
type Command interface {
	// apply refuses the command in Result.Err. An error stops the control group.
	apply(st State, m *meta) (Result, error)
}

// ApplyDestination creates the next version of a destination, unless the newest version has the same definition. The
// API layer has filled in the defaults of Spec and validated it.
type ApplyDestination struct {
	Namespace string
	Spec      Destination
	Actor     string // the caller's name, recorded as the new version's CreatedBy
	Party     record.Party
	Edit      Edit
	// Accepted is the risk of losing unread stream entries that the proposer has accepted for changing a stream, or for
	// deleting an endpoint's subscription. It is checked from apply version 9.
	Accepted Exposure
	// Subscription is the definition of the subscription that an endpoint owns, with the subscription's internal name
	// as its Name. If it is nil and Spec.Subscribe is set, the existing subscription stays as it is.
	Subscription *Destination
	// AdoptedKey is KeyRotation.Key as the proposer knew it. If another cluster key has been adopted since, the verdict
	// is ErrStale.
	AdoptedKey string
	// Home becomes Version.Home of a new destination, from apply version 10. WithoutSubscription sets it.
	Home string
	// Avoid lists the shards that have failed, in which a new destination is not placed, from apply version 12.
	Avoid []uint16
}

// DeleteDestination adds a version that marks the destination as deleted. The destination then takes no new messages
// and is left out of listings.
type DeleteDestination struct {
	Namespace string
	Name      string
	Actor     string // the caller's name, recorded as the author of the deletion
	Party     record.Party
	// Accepted is the risk of losing unread stream entries that the proposer has accepted for deleting an endpoint's
	// subscription.
	Accepted Exposure
}

// Result is the outcome of one command. It holds the record that the command concerns, as it is after the command.
type Result struct {
	Err       error
	Version   Version
	Node      *Node
	Placement *Placement
	Operation *Operation
	Changed   bool // the command changed the state
	Index     uint64
	Namespace *Namespace `json:",omitempty"`
	APIKey    *APIKey    `json:",omitempty"`
	// Subscriptions are the versions of an endpoint's subscriptions that the command applied or deleted together with
	// Version. A deleted subscription comes first.
	Subscriptions []Version `json:",omitempty"`
	// Reencrypted are the versions that a Reencrypt changed. A version is listed once for each of its replaced secrets.
	Reencrypted []Version `json:",omitempty"`
	// Platform is the version that a SetPlatform made, without its Spec.
	Platform *Platform `json:",omitempty"`
	// Deleted lists the namespaces whose deletion an AgeGraces command has started.
	Deleted []string `json:",omitempty"`
}

// meta is the control group's own record: its clock and its counters. Apply reads it before the commands of an entry,
// and writes it back after them.
type meta struct {
	Clock        policy.Time `json:"clock"`
	Destinations uint32      `json:"destinations"`
	Namespaces   uint32      `json:"namespaces,omitempty"`
	Operations   uint32      `json:"operations,omitempty"`
	// LastOperation numbers the operations in the order of their registration.
	LastOperation uint64 `json:"last_operation,omitempty"`
	// Removed counts the replica IDs of removed data directories, which are stored under keyRemoved.
	Removed uint32 `json:"removed,omitempty"`
	// Deleted counts the deleted definitions under keyDeleted. Destinations includes them, but they do not count
	// towards the limit of definitions.
	Deleted uint32 `json:"deleted,omitempty"`
	// Epoch is the erasure epoch. Each BeginErasure, Reencrypt or page of a namespace's deletion that affects a
	// definition raises it.
	Epoch uint64 `json:"epoch,omitempty"`
	// IndexFrom is the state key, in the index keyNewest, at which IndexDefinitions continues. It is empty if the
	// indexes are complete.
	IndexFrom string `json:"index_from,omitempty"`
	// Reset describes the last time that Clock was set back.
	Reset ClockReset `json:"reset,omitzero"`
	// Erased records when the last erasure of a stream entry ended.
	Erased Erased `json:"erased,omitzero"`
	// Platform is the newest version of the platform's definition, or 0 while there is none. LastPlatform is the
	// highest version ever used. It survives a deletion of the definition, so that no version number is used twice.
	Platform     uint64 `json:"platform,omitempty"`
	LastPlatform uint64 `json:"last_platform,omitempty"`
	// LastChange is the number of the newest Change.
	LastChange uint64 `json:"last_change,omitempty"`
	// ShardIndexFrom is like IndexFrom, for the indexes of shards. ShardIndexAt is the log index from which those are
	// complete, or 0 while they are not.
	ShardIndexFrom string `json:"shard_index_from,omitempty"`
	ShardIndexAt   uint64 `json:"shard_index_at,omitempty"`
	// Graces is the clock that measures the grace periods of namespaces; see namespace_grace.go.
	Graces graceClock `json:"graces,omitzero"`
	// index is the log index of the entry that is being applied. It is not stored.
	index uint64
	// version selects the rules of the command being applied. It is stored as Cluster.ApplyVersion.
	version rules.Version
	// repeating says that the command being applied repeats an undone change. It is not stored.
	repeating bool
}

// The first byte of every state key says what kind of record the key holds. The numbers are part of the stored format
// and are never reused. Each comment gives the rest of the key and, after the arrow, the value.
const (
	keyMeta    byte = 0x01
	keyCluster byte = 0x02
	keyVersion byte = 0x03 // namespace, name, version -> Version
	keyNewest  byte = 0x04 // namespace, name -> version

	keyNode        byte = 0x05 // id -> Node
	keyPlacement   byte = 0x06 // group -> Placement
	keyRemoved     byte = 0x0b // store id, node id -> nothing: this replica ID was removed
	keyInvitations byte = 0x52 // -> Invitations

	keyNamespace      byte = 0x07 // name -> Namespace
	keyAPIKey         byte = 0x14 // id -> APIKey
	keyAPIKeyIndex    byte = 0x15 // namespace, id -> nothing
	keyRevokedFileKey byte = 0x55 // id of a revoked API key from the principals file -> Audit
	keyPlatform       byte = 0x53 // version -> Platform
	keyChange         byte = 0x54 // number -> Change

	keyOperation      byte = 0x08 // id -> Operation
	keyOperationOrder byte = 0x09 // sequence -> id
	keyOperationOpen  byte = 0x0a // sequence -> id of an open operation
	keyMessages       byte = 0x0c // id -> the message IDs that the operation names
	// keyOperationDone indexes finished operations by the namespace whose limits they count against (see doneKey):
	// namespace, 0x00, 0x00 for a dry run or else 0x01, sequence -> id
	keyOperationDone byte = 0x0e

	keyExporter   byte = 0x0d // namespace, target, name -> nothing: name exports its dead letters to target
	keyExportedTo byte = 0x0f // namespace, target -> nothing: a destination used to export dead letters to target

	keyStreamName       byte = 0x10 // namespace, name -> Named
	keySubscriptionName byte = 0x11 // namespace, name -> Named
	keyReader           byte = 0x12 // namespace, stream, subscription -> nothing
	keySender           byte = 0x13 // namespace, target, name -> nothing: name pushes or publishes to target

	// keyListener indexes the streams that receive notifications: the namespace that the notifications are about (empty
	// for all namespaces), the stream's namespace, the stream's name -> nothing
	keyListener byte = 0x4a

	keyDeleted     byte = 0x16 // namespace, name -> nothing, or one byte once the definition's erasure has begun
	keyOldVersions byte = 0x17 // namespace, name -> nothing: the definition may have old versions
)

// Apply runs an entry's commands in order. An error means that the control group must stop at this index.
func Apply(st State, e *Entry) ([]Result, error) {
	m, err := readMeta(st)
	if err != nil {
		return nil, err
	}
	m.index = e.Index
	// A new leader stamps its first, empty entry before it has applied the log. If the log holds a reset of the clock,
	// that stamp may still carry the wrong time. So once the clock has been reset, empty entries do not move it.
	stampMayBeFalse := len(e.Commands) == 0 && m.Reset.Index != 0
	if !m.Reset.Fenced && !stampMayBeFalse {
		m.Clock = max(m.Clock, e.Stamp)
	}
	results := make([]Result, len(e.Commands))
	for i, c := range e.Commands {
		if c == nil {
			return nil, fmt.Errorf("index %d, command %d: %w", e.Index, i, ErrUnknownCommand)
		}
		r, err := c.apply(st, &m)
		if err != nil {
			return nil, fmt.Errorf("index %d, command %d: %w", e.Index, i, err)
		}
		r.Index = e.Index
		results[i] = r
	}
	return results, put(st, []byte{keyMeta}, m)
}

// applyDestination stores the next version of one definition, unless the definition is unchanged or a check refuses it.
func applyDestination(st State, m *meta, c *ApplyDestination) (Result, error) {
	last, ok, err := Newest(st, c.Namespace, c.Spec.Name)
	if err != nil {
		return Result{}, err
	}
	gone, err := isDeletedKey(st, c.Namespace, c.Spec.Name)
	if err != nil {
		return Result{}, err
	}
	if ok && !last.Deleted && !gone {
		same, err := SameDefinition(last.Spec, c.Spec)
		if err != nil {
			return Result{}, err
		}
		if same {
			return Result{Version: last}, nil
		}
	}
	if verdict, err := checkNamespace(st, m, c, &last, gone); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if verdict, err := checkReuse(st, m, &last); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if verdict := c.Edit.check(m, &last); verdict != nil {
		return Result{Err: verdict}, nil
	}
	if verdict := checkTarget(m.version, &last, &c.Spec); verdict != nil {
		return Result{Err: verdict}, nil
	}
	if ok && last.Spec.Lane.Spread != c.Spec.Lane.Spread {
		return Result{Err: fmt.Errorf("%w: it is %d", ErrSpreadFixed, last.Spec.Lane.Spread)}, nil
	}
	if verdict, err := checkExport(st, c.Namespace, &c.Spec); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if verdict, err := checkLinks(st, m, c.Namespace, &last, &c.Spec); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	if verdict, err := c.checkExposure(st, m); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	next := Version{
		Namespace: c.Namespace,
		Version:   last.Version + 1,
		CreatedAt: m.Clock,
		CreatedBy: c.Actor,
		Party:     c.Party,
		Spec:      c.Spec,
		Reason:    c.Edit.Reason,
		Request:   c.Edit.Request,
		Home:      last.Home,
	}
	if !ok && m.version.Has(rules.LocalEndpoints) {
		next.Home = c.home()
	}
	if err := next.keepFirstAt(st, m.version); err != nil {
		return Result{}, err
	}
	if verdict, err := next.place(st, m.version, &last, c.Avoid); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	// countLive changes the counters of definitions, and a later refusal would not undo that. So it must be the last
	// step that can refuse the command.
	if verdict, err := countLive(st, m, c.Namespace, c.Spec.Name, ok); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	return Result{Version: next, Changed: true}, saveVersion(st, m, &last, next)
}

// deleteDestination stores a version that marks one definition as deleted. With force, a stream is deleted together
// with its subscriptions. operation is the ID of the operation that deletes the definition, or empty.
func deleteDestination(st State, m *meta, c *DeleteDestination, force bool, operation string) (Result, error) {
	last, ok, err := Newest(st, c.Namespace, c.Name)
	if err != nil {
		return Result{}, err
	}
	gone, err := isDeletedKey(st, c.Namespace, c.Name)
	if err != nil {
		return Result{}, err
	}
	if !ok || last.Deleted || gone {
		return Result{Err: fmt.Errorf("%w: %q", ErrNotFound, c.Name)}, nil
	}
	exporter, err := Exporter(st, c.Namespace, c.Name)
	if err != nil {
		return Result{}, err
	}
	if exporter != "" {
		return Result{Err: fmt.Errorf("%w: %q does", ErrExportedTo, exporter)}, nil
	}
	if verdict, err := unlink(st, m, c.Namespace, c.Name, force); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	next := Version{
		Namespace: c.Namespace,
		Version:   last.Version + 1,
		CreatedAt: m.Clock,
		CreatedBy: c.Actor,
		Party:     c.Party,
		Spec:      last.Spec,
		Deleted:   true,
		Home:      last.Home,
		Shards:    last.Shards,
	}
	if m.version.Has(rules.DefinitionCleanup) {
		next.Operation = operation
	}
	return Result{Version: next, Changed: true}, saveVersion(st, m, &last, next)
}

// SameDefinition reports whether two definitions are stored as the same bytes.
func SameDefinition(a, b Destination) (bool, error) {
	x, err := encode(a)
	if err != nil {
		return false, err
	}
	y, err := encode(b)
	return bytes.Equal(x, y), err
}

// saveVersion stores v as the newest version of its definition, and updates the indexes. last is the previous version,
// or zero for a new name.
func saveVersion(st State, m *meta, last *Version, v Version) error {
	if err := updateExporterIndex(st, last, &v); err != nil {
		return err
	}
	if err := updateLinks(st, last, &v); err != nil {
		return err
	}
	if err := recordChange(st, m, last, &v); err != nil {
		return err
	}
	if err := indexForCleanup(st, m, &v, v.Deleted); err != nil {
		return err
	}
	if err := indexShards(st, m, &v); err != nil {
		return err
	}
	if err := put(st, versionKey(v.Namespace, v.Spec.Name, v.Version), v); err != nil {
		return err
	}
	return st.Set(nameKey(keyNewest, v.Namespace, v.Spec.Name), binary.BigEndian.AppendUint64(nil, v.Version))
}

// storedValue lists the types that are stored as JSON. Replicas are compared by digest, so TestStoredJSON pins their
// bytes.
type storedValue interface {
	meta | *meta | Cluster | Version | Namespace | APIKey | Node | Placement | *Operation | Named |
		Invitations | KeyRotation | Platform | Change | Audit | namespaceShards | Pause |
		Undone | *UndoneChange | Mark
}

func put[V storedValue](st State, key []byte, v V) error {
	b, err := encode(v)
	if err != nil {
		return err
	}
	return st.Set(key, b)
}

// nameKey returns a state key that consists of the kind, the length of the namespace in two bytes, the namespace and
// the name.
func nameKey(kind byte, namespace, name string) []byte {
	k := binary.BigEndian.AppendUint16([]byte{kind}, uint16(len(namespace)))
	k = append(k, namespace...)
	return append(k, name...)
}

// versionKey returns the key of one version of a definition. A zero byte, which no name contains, follows the name, so
// that the versions of one definition are adjacent.
func versionKey(namespace, name string, version uint64) []byte {
	return binary.BigEndian.AppendUint64(append(nameKey(keyVersion, namespace, name), 0), version)
}

// nameInVersionKey returns the name in a key that versionKey has made, or "" if the key is too short to be one.
func nameInVersionKey(key []byte) string {
	const head, tail = 3, 9 // the kind and the namespace's length; the zero byte and the version
	if len(key) < head+tail {
		return ""
	}
	end := len(key) - tail
	return string(key[min(head+int(binary.BigEndian.Uint16(key[1:])), end):end])
}

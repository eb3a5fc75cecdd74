package catalog

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// When a customer changes an endpoint in the portal, the platform must be notified. The command that changes the
// endpoint also stores a Change record, so a crash cannot lose the notification. The leader of the control group
// publishes a notification for each record in order, and then proposes ForgetChanges to delete the records.

// MaxChanges bounds the Change records that wait to be published to a stream. At the limit, a new record replaces the
// oldest.
const MaxChanges = 10_000

// Change says what a customer did to an endpoint.
type Change struct {
	Number      uint64      `json:"number"`
	Namespace   string      `json:"namespace"`
	Destination string      `json:"destination"`
	Version     uint64      `json:"version"`
	What        string      `json:"what"` // created, updated or deleted
	At          policy.Time `json:"at"`
}

// ForgetChanges deletes the Change records numbered up to and including Through.
type ForgetChanges struct{ Through uint64 }

// recordChange stores a Change for the new version v, whose predecessor is last. It does so only if a portal link
// changed an endpoint, a platform is defined, and some stream receives the notifications of the whole cluster.
func recordChange(st State, m *meta, last, v *Version) error {
	if m.Platform == 0 || v.Spec.Subscribe == nil || !v.Party.IsLink(v.CreatedBy) {
		return nil
	}
	listeners, err := Listeners(st, "")
	if err != nil {
		return err
	}
	if len(listeners) == 0 {
		return nil
	}
	m.LastChange++
	c := Change{
		Number:      m.LastChange,
		Namespace:   v.Namespace,
		Destination: v.Spec.Name,
		Version:     v.Version,
		At:          v.CreatedAt,
	}
	switch {
	case v.Deleted:
		c.What = "deleted"
	case last.Deleted || last.Spec.Subscribe == nil:
		c.What = "created"
	default:
		c.What = "updated"
	}
	if c.Number > MaxChanges {
		if err := st.Delete(sequenceKey(keyChange, c.Number-MaxChanges)); err != nil {
			return err
		}
	}
	return put(st, sequenceKey(keyChange, c.Number), c)
}

// Changes returns up to limit Change records that wait to be published, oldest first.
func Changes(r Reader, limit int) ([]Change, error) {
	return record.Collect(r, []byte{keyChange}, []byte{keyChange + 1}, limit, decode[Change])
}

func (c *ForgetChanges) apply(st State, _ *meta) (Result, error) {
	return Result{Changed: true}, clearRange(st, []byte{keyChange}, append(sequenceKey(keyChange, c.Through), 0))
}

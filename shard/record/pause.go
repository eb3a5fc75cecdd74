package record

import (
	"fmt"

	"github.com/sealane/sealane/policy"
)

// Pause is what a shard knows of the pause of a namespace or of the cluster. The control group has the original, with
// the actor and the reason. The zero value restricts nothing, and is not stored.
type Pause struct {
	Namespace string // empty for the cluster
	Stops     bool   // no attempt or lease is admitted
	Keeps     bool   // retention keeps unsettled stream entries, dead letters and expired messages
}

// Pauses sums up the Pause records of a shard.
type Pauses struct {
	Revision uint64      // how many SetPauses the shard has applied
	Count    uint64      // how many records are stored, so that most admissions need not look for one
	LiftedAt policy.Time // when a pause last ended that may have held up a lane of the shard
}

// PauseKey is the key of a Pause.
func PauseKey(namespace string) []byte { return NewKey(KeyPause).Text(namespace) }

func EncodePause(p *Pause) []byte {
	e := NewRecord(8 + len(p.Namespace))
	e.Text(p.Namespace)
	e.Bool(p.Stops)
	e.Bool(p.Keeps)
	return e.B
}

func DecodePause(b []byte) (*Pause, error) {
	d := OpenRecord("pause", b)
	p := &Pause{Namespace: d.Text(), Stops: d.Bool(), Keeps: d.Bool()}
	return p, d.Finish()
}

// GetPause reads the record of one namespace, or that of the cluster.
func GetPause(r Reader, namespace string) (Pause, error) {
	p, err := GetRecord(r, PauseKey(namespace), DecodePause)
	if err != nil || p == nil {
		return Pause{Namespace: namespace}, err
	}
	return *p, nil
}

// AllPauses returns every stored Pause.
func AllPauses(r Reader) (all []Pause, err error) {
	prefix := NewKey(KeyPause)
	err = r.Scan(prefix, PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		p, err := DecodePause(v)
		if err != nil {
			return false, fmt.Errorf("key %x: %w", k, err)
		}
		all = append(all, *p)
		return true, nil
	})
	return all, err
}

// Stopped reports whether a pause of the cluster or of the namespace forbids attempts and leases.
func Stopped(r Reader, namespace string) (bool, error) {
	meta, err := ReadMeta(r)
	if err != nil {
		return false, err
	}
	return meta.Pauses.Stop(r, namespace)
}

// Stop is like Stopped, for a caller that has already read the shard's ShardMeta.
func (all *Pauses) Stop(r Reader, namespace string) (bool, error) {
	if stops, err := all.StopsLevel(r, ""); stops || err != nil {
		return stops, err
	}
	return all.StopsLevel(r, namespace)
}

// StopsLevel reads Pause.Stops of one namespace, or that of the cluster.
func (all *Pauses) StopsLevel(r Reader, namespace string) (bool, error) {
	if all.Count == 0 {
		return false, nil
	}
	p, err := GetPause(r, namespace)
	return p.Stops, err
}

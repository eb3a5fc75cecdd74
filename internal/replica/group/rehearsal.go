package group

import (
	"github.com/sealane/sealane/internal/algorithm/overlay"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/logcodec"
)

// rehearsal takes the place of the control group's log in a dry run.
type rehearsal struct {
	base    catalog.Reader
	state   *overlay.State
	applied func(*catalog.Result)
}

// Rehearse returns a Set for a dry run, and the function that releases it. Its control group applies commands to a
// throwaway overlay of this node's state, and calls applied after each. Services that are built on it thus run their
// usual code and get the usual verdicts.
//
// The shards are the real ones, so nothing may be proposed to them. The Set opens no replicas, and is for one call.
func (gs *Set) Rehearse(applied func(*catalog.Result)) (rehearsed *Set, release func(), err error) {
	view, release := gs.ControlView()
	shards, err := gs.CurrentShards() // read after the view, so that the view names no unknown shard
	if err != nil {
		release()
		return nil, nil, err
	}
	r := &rehearsal{base: view, state: overlay.New(view), applied: applied}
	rehearsed = &Set{
		Cluster: gs.Cluster,
		Control: &Control{Ref: gs.Control.Ref, State: r.state, rehearsal: r},
	}
	rehearsed.shardRefs.Store(&shards)
	rehearsed.AwaitsResume.Store(gs.AwaitsResume.Load())
	return rehearsed, release, nil
}

// Rehearsing reports whether the Set comes from Rehearse.
func (gs *Set) Rehearsing() bool { return gs.Control.rehearsal != nil }

// OnlyRehearsed reports whether a definition was created in a rehearsal, so that no shard knows it.
func (gs *Set) OnlyRehearsed(v *catalog.Version) bool {
	if !gs.Rehearsing() {
		return false
	}
	name := catalog.Name{Namespace: v.Namespace, Name: v.Spec.Name}
	stored, err := catalog.NewestNumber(gs.Control.rehearsal.base, name)
	return err == nil && stored == 0
}

// do applies a command in its encoded form, because that is all that a replica would see of it.
func (r *rehearsal) do(encoded []byte) (catalog.Result, error) {
	cmd, err := logcodec.DecodeCatalog(encoded)
	if err != nil {
		return catalog.Result{}, err
	}
	results, err := catalog.Apply(r.state, &catalog.Entry{Commands: []catalog.Command{cmd}})
	if err != nil {
		return catalog.Result{}, err
	}
	r.applied(&results[0])
	return results[0], results[0].Err
}

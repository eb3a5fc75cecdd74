package shardtest

import (
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// cleanup generates a cleanup command, or a command that gives cleanup something to remove.
func (t *Traffic) cleanup(r record.Reader) (command.Command, error) {
	d := Destinations()[t.pick(len(Destinations()))]
	switch n := t.pick(20); {
	case n < 2:
		return &command.TallyMessages{Lane: record.LaneID(1 + t.pick(6)), Max: uint32(t.pick(4))}, nil
	case n < 5:
		before := t.now.Add(time.Duration(t.pick(4)-2) * time.Second)
		return &command.DropPayloads{Lane: record.LaneID(1 + t.pick(6)), Before: before, Max: uint32(t.pick(4))}, nil
	case n < 10:
		t.versions[d.Name] += uint64(policy.KeptVersions - t.pick(2))
		d.Version = t.versions[d.Name]
		d.Deleted = n >= 8
		d.TargetKey = []string{d.TargetKey, "https://elsewhere"}[t.pick(2)]
		return &command.InstallDestination{Destination: d}, nil
	case n < 14: // a plan is carried out late, whatever has been pinned meanwhile
		plan, err := query.PlanVersions(r, d.Namespace, d.Name)
		t.plans = append(t.plans, &plan.RemoveVersions)
		if t.oneIn(2) && len(t.plans) < 3 {
			return &command.Tick{}, err
		}
		first := t.plans[0]
		t.plans = t.plans[1:]
		return first, err
	}
	for _, other := range Destinations() {
		newest, _, err := record.NewestDestination(r, other.Namespace, other.Name)
		if err != nil {
			return nil, err
		}
		if newest.Deleted && t.oneIn(2) {
			d = other
		}
	}
	t.plans = nil // a real erasure begins a new epoch, in which the shard refuses earlier plans
	erasure := command.Erasure{Namespace: d.Namespace, Name: d.Name, Version: t.versions[d.Name] - uint64(t.pick(8)/7)}
	return &command.EraseDefinitions{Definitions: []command.Erasure{erasure}}, nil
}

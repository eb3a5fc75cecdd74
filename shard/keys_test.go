package shard_test

import (
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestReencrypt(t *testing.T) {
	d := shardtest.Destination("signed")
	d.Target = []byte(`{"secret":"old"}`)
	replace := func(version uint64, next string) *command.Reencrypt {
		one := command.Replacement{Namespace: "default", Name: "signed", Version: version, Old: "old", New: next}
		return &command.Reencrypt{Replacements: []command.Replacement{one}}
	}
	s := newStreamShard(t, d)
	s.must(&command.RaiseVersion{To: uint32(rules.KeyRotation)})
	s.must(s.Submit("signed", "waiting"))
	s.refused(replace(1, "longer"), record.ErrInvalidArgument)
	for i, c := range []*command.Reencrypt{replace(2, "new"), replace(1, "new"), replace(1, "new")} {
		results, effects, err := s.Apply(c)
		noError(t, err, results[0].Err())
		if told := len(effects) == 1 && effects[0].Redefined; told != (i == 1) {
			t.Errorf("command %d has the effects %+v", i, effects)
		}
	}
	stored, _, err := record.GetDestination(s.State, "default", "signed", 1)
	if err != nil || string(stored.Target) != `{"secret":"new"}` {
		t.Errorf("%s, %v", stored.Target, err)
	}
	s.must(&command.Reencrypt{Epoch: 2})
	s.must(&command.Reencrypt{Epoch: 1})
	d.Version++
	s.refused(&command.InstallDestination{Destination: d, Epoch: 1}, record.ErrStale)
	s.must(&command.InstallDestination{Destination: d, Epoch: 2})
	s.recount()
}

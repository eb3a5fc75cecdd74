package main

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/test/support/shardtest"
)

// applyTraffic applies the random entries that the simulation uses.
func applyTraffic(source *shardtest.Traffic) (*shardtest.Shard, error) {
	s := shardtest.NewShard()
	for range 150 {
		e, err := source.Next(s.State)
		if err != nil {
			return nil, err
		}
		if _, _, err := s.Machine.ApplyEntry(s.State, e); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// play runs script lines, separated by semicolons, on an empty shard. Exactly the lines that begin with "!" must be
// refused, or the scenario would miss what it is meant to reach.
func play(script string) error {
	s := shardtest.NewScript()
	for line := range strings.SplitSeq(script, ";") {
		line, wantRefused := strings.CutPrefix(strings.TrimSpace(line), "!")
		out, err := s.Do(line)
		if err != nil {
			return fmt.Errorf("%q: %w", line, err)
		}
		refused := out != "" && !strings.HasPrefix(out, "ok") || strings.Contains(out, "refused")
		if refused != wantRefused {
			return fmt.Errorf("%q: %s", line, out)
		}
	}
	return nil
}

package shard_test

import (
	"testing"

	"github.com/sealane/sealane/test/support/shardtest"
)

// TestScripts runs testdata/script: each file is a scenario in one shard. The state is recounted after every entry.
func TestScripts(t *testing.T) { shardtest.Run(t, "testdata/script") }

package shard_test

import (
	"bytes"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestOperatorsInExports(t *testing.T) {
	for _, c := range []struct {
		namespace string
		version   rules.Version
		named     bool
	}{{"default", 14, true}, {"acme", 13, true}, {"acme", 14, false}} {
		s := shardtest.NewShard()
		archive, d, m := shardtest.Destination("archive"), shardtest.Destination("d"), s.Submit("d", "payload")
		archive.Namespace, d.Namespace, m.Namespace = c.namespace, c.namespace, c.namespace
		d.ExportTo = archive.Name
		d.Retry.MaxAttempts = 1
		unknown := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable, Evidence: record.Evidence{Rule: "TEST"}}
		for _, command := range []command.Command{
			&command.RaiseVersion{To: uint32(c.version)},
			&command.InstallDestination{Destination: archive},
			&command.InstallDestination{Destination: d},
			m,
			&command.Admit{ID: m.ID, Generation: 1, Attempt: 1},
			&command.RecordOutcome{ID: m.ID, Generation: 1, Attempt: 1, Outcome: unknown},
			&command.ControlStep{
				OperationID: "op", Actor: "staff", Reason: "INC-1", Evidence: "a ticket", Namespace: c.namespace, Step: 1,
				Action: record.ActionResolve, Verdict: command.ResolveNotPublished,
				Selection: command.Selection{Messages: []record.MessageID{m.ID}, Attempt: 1},
			},
		} {
			results, _, err := s.Apply(command)
			noError(t, err)
			noError(t, results[0].Err())
		}
		export, _, err := query.LoadExport(s.State, record.Ref{ID: m.ID, Generation: 1})
		noError(t, err)
		for text, want := range map[string]bool{"OPERATOR": true, "staff": c.named, "INC-1": c.named, "a ticket": c.named} {
			if got := bytes.Contains(export.Body, []byte(text)); got != want {
				t.Errorf("%s at version %d: the export has %q: %t, want %t", c.namespace, c.version, text, got, want)
			}
		}
	}
}

package catalog

import (
	"fmt"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
)

// checkPreviewRules refuses a selector, a confirmation or an option at an apply version that lacks it.
func checkPreviewRules(m *meta, w *controlops.Work) (verdict error) {
	for _, field := range []struct {
		name string
		set  bool
		rule rules.Rule
	}{
		{"selector", w.Filter.ErrorHash|w.Filter.CauseHash != 0, rules.DeadLetterCauses},
		{"confirms", w.Confirms != "", rules.ConfirmedPreviews},
		{"include_held", w.IncludeHeld, rules.CancelUnrelayed},
		{"include_restored", w.IncludeRestored, rules.CancelRestored},
		{"a part of a sweep", w.Part, rules.Sweeps},
		{"a resolve of several messages", w.Kind == controlops.Resolve && len(w.Messages) > 1, rules.BulkVerdicts},
		{"the actor's party", w.Party != 0, rules.Parties},
	} {
		if field.set && !m.version.Has(field.rule) {
			return fmt.Errorf("%w: %s needs apply version %d", ErrUpgradeRequired, field.name, field.rule)
		}
	}
	return nil
}

// previewTargets returns the shards that a dry run covered, as the targets of the operation that confirms it. Shards
// that the namespace has begun to use since then are left out, because the dry run showed nothing of them.
func previewTargets(r Reader, id string) (targets []OperationTarget, verdict, err error) {
	preview, ok, err := GetOperation(r, id)
	if err != nil {
		return nil, nil, err
	}
	if !ok || preview.Work == nil {
		return nil, fmt.Errorf("%w: the dry run is no longer kept", ErrOperationNotFound), nil
	}
	for _, t := range preview.Targets {
		targets = append(targets, OperationTarget{Group: t.Group, State: TargetPending})
	}
	return targets, nil, nil
}

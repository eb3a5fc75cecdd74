package testnode

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/sealane/sealane/internal/bug"
)

// verdict is a test that only notes its failure.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Error(...any) { v.failed = true }

func TestConfinedErrorFailsTheTest(t *testing.T) {
	for err, fails := range map[error]bool{errors.New("boom"): true, errors.New("declared"): false, bug.ErrPlanted: false} {
		var v verdict
		t.Run(err.Error(), func(t *testing.T) {
			v.TB = t
			inner := OnSockets(&v)
			inner.ExpectBug("declared")
			m := inner.NewMachine("n1")
			m.Log = slog.New(slog.DiscardHandler)
			bug.Log(m.Boot().log, bug.Send, err)
		})
		if v.failed != fails {
			t.Errorf("%v: failed is %v", err, v.failed)
		}
	}
}

package integration

import (
	"testing"

	"github.com/sealane/sealane/test/internal/programs"
)

func TestMain(m *testing.M) {
	programs.PrepareForCheck(programs.Node)
	m.Run()
}

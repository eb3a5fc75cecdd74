package openapi

import (
	"testing"

	"github.com/sealane/sealane/test/support/programs"
)

func TestMain(m *testing.M) {
	programs.PrepareForCheck(programs.Node)
	m.Run()
}

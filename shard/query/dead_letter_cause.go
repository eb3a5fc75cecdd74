package query

import (
	"fmt"

	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/record"
)

// ListedCause returns a generation's cause as the index of dead letters stores it. To save space, that is empty if the
// cause follows from the listed error.
func ListedCause(g *record.Generation) string {
	cause := errortext.Cause(g)
	if cause == errortext.Group(errortext.Of(g)) {
		return ""
	}
	return cause
}

// Cause returns the cause of a dead letter that has HasCause set.
func (it *ListItem) Cause() string {
	if it.cause == "" {
		return errortext.Group(it.Error)
	}
	return it.cause
}

func (it *ListItem) readCause(r record.Reader) error {
	g, err := GetGeneration(r, it.Ref)
	if err != nil {
		return err
	}
	if g == nil {
		return it.missing()
	}
	it.cause = errortext.Cause(g)
	it.HasCause = true
	return nil
}

func (it *ListItem) missing() error {
	return fmt.Errorf("%w: %s-%d is listed as failed, and is missing", record.ErrCorrupt, it.Ref.ID, it.Ref.Generation)
}

package bug

import (
	"errors"
	"fmt"
)

// ErrShardFailed refuses a call because its shard has stopped at an [Entry]. Nothing was proposed.
var ErrShardFailed = errors.New("has stopped at a log entry that cannot be applied")

// Entry is the error of a log entry that cannot be applied although the store works.
type Entry struct {
	Index     uint64
	Command   string // the kind of the command that has failed, such as "submit"; empty if unknown
	Namespace string // of that command; empty if it has none, or is unknown
	Err       error
}

// Name describes the entry for an operator.
func (e *Entry) Name() string {
	switch {
	case e.Command == "":
		return fmt.Sprintf("entry %d", e.Index)
	case e.Namespace == "":
		return fmt.Sprintf("entry %d (command %s)", e.Index, e.Command)
	}
	return fmt.Sprintf("entry %d (command %s, namespace %q)", e.Index, e.Command, e.Namespace)
}

func (e *Entry) Error() string { return fmt.Sprintf("%s cannot be applied: %v", e.Name(), e.Err) }
func (e *Entry) Unwrap() error { return e.Err }

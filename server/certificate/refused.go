package certificate

import (
	"errors"
	"fmt"
)

// Refused returns why the last Refresh left the files unused, also if it had reported that before. It is nil if they
// are in use. It must not be called during Refresh.
func (f *Files) Refused() error {
	if err := f.set.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrFiles, err)
	}
	if f.refused != "" {
		return errors.New(f.refused)
	}
	return nil
}

package trust

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
)

// Outbox is a value of the setting outbox-namespace, with the database for which it holds. An invited node keeps it
// apart from its settings file, so that every value in that file is the operator's own.
type Outbox struct {
	Namespace string `json:"namespace"`
	// Database is the name of a PostgreSQL database, or "" for none. It is never a connection string.
	Database string `json:"database"`
}

// Outbox reads the setting that the node has copied. It returns the zero value if there is none.
func (d Dir) Outbox() (o Outbox, err error) {
	if d == "" {
		return o, nil
	}
	text, err := files.Read(d.Path(OutboxFile))
	if errors.Is(err, fs.ErrNotExist) {
		return o, nil
	}
	if err != nil {
		return o, err
	}
	if err := json.Unmarshal(text, &o); err != nil {
		return Outbox{}, fmt.Errorf("%s: %w", d.Path(OutboxFile), err)
	}
	return o, nil
}

// SetOutbox replaces the copied setting. The zero value removes it.
func (d Dir) SetOutbox(o Outbox) error {
	if o.Namespace == "" {
		if err := durable.RemoveFile(d.Path(OutboxFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return durable.WriteFile(d.Path(OutboxFile), append(text, '\n'), 0o644)
}

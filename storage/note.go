package storage

import (
	"encoding/binary"
	"fmt"
)

// Note reads a named number that belongs to the node and not to any group. ok is false if SetNote has never stored the
// name.
func (s *Store) Note(name string) (value uint64, ok bool, err error) {
	b, ok, err := s.NoteBytes(name)
	if err == nil && ok && len(b) != 8 {
		err = fmt.Errorf("%w: note %.80q has %d bytes, want 8", ErrCorrupt, name, len(b))
	}
	if err != nil || !ok {
		return 0, false, err
	}
	return binary.BigEndian.Uint64(b), true, nil
}

// NoteBytes is Note for a value that SetNoteBytes has stored.
func (s *Store) NoteBytes(name string) (value []byte, ok bool, err error) {
	if err := s.enter(); err != nil {
		return nil, false, err
	}
	defer s.users.leave()
	return getCopy(engineOf(s).log, noteKey(name))
}

// SetNote durably stores a named number for Note. The name must have 1 to MaxKeyBytes bytes.
func (s *Store) SetNote(name string, value uint64) error {
	return s.SetNoteBytes(name, binary.BigEndian.AppendUint64(nil, value))
}

// SetNoteBytes is SetNote for any value.
func (s *Store) SetNoteBytes(name string, value []byte) error {
	if len(name) == 0 || len(name) > MaxKeyBytes {
		return fmt.Errorf("%w: the name of a note has %d bytes, want 1 to MaxKeyBytes %d", ErrTooLarge,
			len(name), MaxKeyBytes)
	}
	if err := s.usable(); err != nil {
		return err
	}
	b := engineOf(s).log.NewBatch()
	if err := b.Set(noteKey(name), value, nil); err != nil {
		return err
	}
	return commitLog(s, 0, b, true)
}

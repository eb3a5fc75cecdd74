// Package durable makes changes to the operating system's files and directories survive a power cut. Package storage
// does the same through Pebble's file system, which its tests replace.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// SyncDir makes the names in a directory durable. Syncing a file saves only its contents, so a power cut can undo a
// creation, rename or removal until the directory has been synced too.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// BeforeChange runs before WriteFile or RemoveFile changes a file, and its error stops the change. Only tests replace
// it, to simulate a power cut between two changes.
var BeforeChange = func(path string) error { return nil }

// WriteFile replaces a file atomically and durably.
func WriteFile(path string, contents []byte, mode os.FileMode) error {
	if err := BeforeChange(path); err != nil {
		return err
	}
	next, err := os.CreateTemp(filepath.Dir(path), TemporaryPrefix(filepath.Base(path))+"*")
	if err != nil {
		return err
	}
	defer os.Remove(next.Name()) // cleans up after a failure
	_, err = next.Write(contents)
	if err = errors.Join(err, next.Chmod(mode), next.Sync(), next.Close()); err != nil {
		return err
	}
	if err := os.Rename(next.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// TemporaryPrefix returns the prefix of the temporary file that WriteFile uses for name.
func TemporaryPrefix(name string) string { return "." + name + "." }

// CreateFile durably writes a new file that only its owner can read. The error is fs.ErrExist if the file exists.
func CreateFile(path, contents string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(contents)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return SyncDir(filepath.Dir(path))
}

// RemoveFile removes a file durably.
func RemoveFile(path string) error {
	if err := BeforeChange(path); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// MakeDir creates a directory and its missing parents durably. Without a sync of each parent, a power cut could remove
// the directory together with the synced files in it.
func MakeDir(path string, mode os.FileMode) error {
	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return os.MkdirAll(path, mode) // succeeds for a directory, and otherwise gives a useful error
	}
	if err := MakeDir(filepath.Dir(path), mode); err != nil {
		return err
	}
	if err := os.MkdirAll(path, mode); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

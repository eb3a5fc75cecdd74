package durable

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// WriteBack waits for the writes that the last call has started, and starts writing the file's newer bytes to the disk.
// It makes nothing durable, but leaves little for a later sync.
func WriteBack(f *os.File) error {
	err := unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) {
		return nil // a sandbox lacks or forbids the call
	}
	if err != nil { // Linux reports a failed write only once, so the sync would not repeat this error
		return &os.PathError{Op: "write", Path: f.Name(), Err: err}
	}
	return nil
}

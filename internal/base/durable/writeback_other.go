//go:build !linux

package durable

import "os"

// WriteBack does nothing, because only Linux can start writing a file to the disk without a sync.
func WriteBack(*os.File) error { return nil }

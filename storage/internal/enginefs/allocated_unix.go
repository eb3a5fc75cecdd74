//go:build unix

package enginefs

import (
	"io/fs"
	"syscall"
)

func allocatedSize(info fs.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(stat.Blocks) * 512
	}
	return uint64(info.Size())
}

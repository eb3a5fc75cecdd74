//go:build !unix

package enginefs

import "io/fs"

func allocatedSize(info fs.FileInfo) uint64 { return uint64(info.Size()) }

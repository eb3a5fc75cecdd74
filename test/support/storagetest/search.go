package storagetest

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"
)

// FilesWith returns the files under a directory that contain the wanted bytes, plain or compressed. It decodes every
// block of tables and blob files, in use or not, and every Zstandard frame in a file or in such a block.
func FilesWith(t testing.TB, fs vfs.FS, dir string, wanted []byte) (found []string) {
	t.Helper()
	names, err := fs.List(dir)
	must(t, err)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			found = append(found, FilesWith(t, fs, path, wanted)...)
			continue
		}
		file, err := fs.Open(path)
		if err != nil {
			continue // the file was deleted meanwhile
		}
		data, err := io.ReadAll(file)
		if err != nil || file.Close() != nil {
			t.Fatalf("read %s: %v", path, err)
		}
		forms := [][]byte{data}
		if strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob") {
			forms = append(forms, blocksOf(data)...)
		}
		if slices.ContainsFunc(forms, func(form []byte) bool { return holds(form, wanted) }) {
			found = append(found, path)
		}
	}
	return found
}

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

func holds(data, wanted []byte) bool {
	if bytes.Contains(data, wanted) {
		return true
	}
	for {
		at := bytes.Index(data, zstdMagic)
		if at < 0 {
			return false
		}
		frames, err := zstd.NewReader(bytes.NewReader(data[at:]), zstd.WithDecoderConcurrency(1))
		if err != nil {
			panic(err) // only invalid options fail
		}
		decoded, _ := io.ReadAll(frames) // whatever follows the frame ends it with an error
		frames.Close()
		if bytes.Contains(decoded, wanted) {
			return true
		}
		data = data[at+len(zstdMagic):]
	}
}

// blocksOf decompresses the blocks of a file without its index. Each block is followed by the kind of its compression
// and a checksum of both, so a block ends where that checksum fits.
func blocksOf(data []byte) (blocks [][]byte) {
	table := crc32.MakeTable(crc32.Castagnoli)
	var sum uint32
	for start, at := 0, 0; at+5 <= len(data); at++ {
		sum = crc32.Update(sum, table, data[at:at+1])
		if (sum>>15|sum<<17)+0xa282ead8 != binary.LittleEndian.Uint32(data[at+1:]) {
			continue
		}
		// In large files a checksum can fit by chance, and Pebble panics at a kind that it does not know.
		kind := block.CompressionIndicator(data[at])
		known := []block.CompressionIndicator{
			block.NoCompressionIndicator, block.SnappyCompressionIndicator, block.ZstdCompressionIndicator,
			block.MinLZCompressionIndicator,
		}
		if !slices.Contains(known, kind) {
			continue
		}
		if kind != block.NoCompressionIndicator {
			if size, err := block.DecompressedLen(kind, data[start:at]); err == nil {
				plain := make([]byte, size)
				if block.DecompressInto(kind, data[start:at], plain) == nil {
					blocks = append(blocks, plain)
				}
			}
		}
		at += 4
		start = at + 1
		sum = 0
	}
	return blocks
}

package process

import (
	"io"
	"sync"
)

// Random gives the random bytes of message IDs, which also choose a message's slot and the jitter of its retries. It
// reads its source in blocks, so that one system call serves many IDs.
type Random struct {
	mu     sync.Mutex
	source io.Reader
	buf    [4096]byte
	left   int
}

// Fill fills a few bytes.
func (r *Random) Fill(dst []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.left < len(dst) {
		r.source.Read(r.buf[:]) // never fails: the runtime ends the process instead
		r.left = len(r.buf)
	}
	copy(dst, r.buf[len(r.buf)-r.left:])
	r.left -= len(dst)
}

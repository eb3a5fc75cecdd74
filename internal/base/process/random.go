package ingest

import (
	"crypto/rand"
	"sync"
)

// randomPool reads the system's random generator in blocks, so that one system call serves many ids.
type randomPool struct {
	mu   sync.Mutex
	buf  [4096]byte
	left int
}

func (p *randomPool) read(dst []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.left < len(dst) {
		rand.Read(p.buf[:]) // never fails: the runtime ends the process instead
		p.left = len(p.buf)
	}
	copy(dst, p.buf[len(p.buf)-p.left:])
	p.left -= len(dst)
}

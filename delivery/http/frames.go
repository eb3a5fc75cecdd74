package webhook

import "encoding/binary"

// HTTP/2 as far as evidence needs it (RFC 9113, sections 4.1, 6.4, 6.8 and 7).
const (
	frameHeaderBytes   = 9
	clientPrefaceBytes = 24
	frameData          = 0x0
	frameHeaders       = 0x1
	frameReset         = 0x3
	frameGoAway        = 0x7
	flagEndStream      = 0x1
	codeNoError        = 0x0
	codeRefusedStream  = 0x7
	codeHTTP11Required = 0xd
	streamMask         = 1<<31 - 1
)

// frames follows one direction of an HTTP/2 connection. The frames themselves are the evidence for rows H17 and H18: the library's errors for
// them are private or only text.
type frames struct {
	skip  int // bytes that are not looked at: the client preface, the rest of a payload
	head  [frameHeaderBytes]byte
	have  int // bytes of head
	want  int // bytes of the payload that are looked at
	taken int // of those, how many are in payload
	part  [8]byte
	last  bool // the frame in progress ends its stream
}

// seen is what a stretch of bytes contained. Where several frames of a kind were in it, the last counts; but of resets
// the first on the newest stream, since later ones only answer frames that were still in flight.
type seen struct {
	headers   bool // a HEADERS frame begins
	stream    uint32
	ended     bool // the last byte of a frame with END_STREAM
	reset     bool
	resetOn   uint32
	resetCode uint32
	goAway    bool
	lastID    uint32
	http1     bool // a reset or GOAWAY said HTTP_1_1_REQUIRED
}

// scan takes the next bytes of the direction, however they are cut.
func (f *frames) scan(p []byte) (out seen) {
	for len(p) > 0 {
		switch {
		case f.taken < f.want:
			n := copy(f.part[f.taken:f.want], p)
			f.taken += n
			p = p[n:]
			if f.taken == f.want {
				f.payload(&out)
				f.want, f.taken = 0, 0
			}
		case f.skip > 0:
			n := min(f.skip, len(p))
			f.skip -= n
			p = p[n:]
			f.end(&out)
		default:
			n := copy(f.head[f.have:], p)
			f.have += n
			p = p[n:]
			if f.have == frameHeaderBytes {
				f.header(&out)
				f.have = 0
				f.end(&out)
			}
		}
	}
	return out
}

// header reads a complete frame header.
func (f *frames) header(out *seen) {
	length := int(f.head[0])<<16 | int(f.head[1])<<8 | int(f.head[2])
	kind, flags := f.head[3], f.head[4]
	switch kind {
	case frameHeaders:
		out.headers, out.stream = true, f.stream()
		f.last = flags&flagEndStream != 0
	case frameData:
		f.last = flags&flagEndStream != 0
	case frameReset:
		f.want = min(4, length)
	case frameGoAway:
		f.want = min(8, length)
	}
	f.skip = length - f.want
}

// end notes the end of a stream, which is where its last frame ends: a long one is written in several pieces.
func (f *frames) end(out *seen) {
	if f.last && f.skip == 0 {
		out.ended, f.last = true, false
	}
}

func (f *frames) stream() uint32 { return binary.BigEndian.Uint32(f.head[5:]) & streamMask }

// payload reads the first bytes of a frame that says something is over. One that is too short says nothing.
func (f *frames) payload(out *seen) {
	switch {
	case f.head[3] == frameReset && f.want == 4:
		code := binary.BigEndian.Uint32(f.part[:])
		if !out.reset || f.stream() > out.resetOn {
			out.reset, out.resetOn, out.resetCode = true, f.stream(), code
		}
		out.http1 = out.http1 || code == codeHTTP11Required
	case f.head[3] == frameGoAway && f.want == 8:
		out.goAway, out.lastID = true, binary.BigEndian.Uint32(f.part[:])&streamMask
		out.http1 = out.http1 || binary.BigEndian.Uint32(f.part[4:]) == codeHTTP11Required
	}
}

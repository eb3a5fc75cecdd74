package webservers

import (
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// packet is an IP packet. Its methods other than isTCP need TCP over IPv4.
type packet []byte

// The flags of a TCP segment.
const (
	flagFIN = 1 << iota
	flagSYN
	flagRST
)

func (p packet) isTCP() bool { return p[0]>>4 == 4 && p[9] == unix.IPPROTO_TCP }

func (p packet) ipHeader() []byte  { return p[:(p[0]&0xf)*4] }
func (p packet) addresses() []byte { return p[12:20] }
func (p packet) segment() []byte   { return p[len(p.ipHeader()):] }

func (p packet) isFromServer() bool   { return binary.BigEndian.Uint16(p.segment()) == serverPort }
func (p packet) sequence() uint32     { return binary.BigEndian.Uint32(p.segment()[4:]) }
func (p packet) acknowledged() uint32 { return binary.BigEndian.Uint32(p.segment()[8:]) }
func (p packet) flags() byte          { return p.segment()[13] }
func (p packet) payload() []byte      { return p.segment()[(p.segment()[12]>>4)*4:] }

func (p packet) nodePort() uint16 {
	if p.isFromServer() {
		return binary.BigEndian.Uint16(p.segment()[2:])
	}
	return binary.BigEndian.Uint16(p.segment())
}

// swapAddresses leaves the checksums valid, because they are sums over both addresses.
func (p packet) swapAddresses() {
	both := p.addresses()
	copy(both, slices.Concat(both[4:], both[:4]))
}

// withoutPayload returns a packet that only acknowledges what p does.
func (p packet) withoutPayload() packet {
	bare := slices.Clone(p[:len(p)-len(p.payload())])
	binary.BigEndian.PutUint16(bare[2:], uint16(len(bare)))
	setChecksum(bare.ipHeader(), 10, nil)
	pseudoHeader := slices.Concat(bare.addresses(), []byte{0, unix.IPPROTO_TCP, 0, byte(len(bare.segment()))})
	setChecksum(bare.segment(), 16, pseudoHeader)
	return bare
}

// setChecksum stores the Internet checksum of a header and its pseudo-header at an offset of the header.
func setChecksum(header []byte, offset int, pseudoHeader []byte) {
	binary.BigEndian.PutUint16(header[offset:], 0)
	var sum uint32
	for word := range slices.Chunk(slices.Concat(pseudoHeader, header), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(header[offset:], ^uint16(sum))
}

package main

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// payloadBytes is the size of a message in all parts but lifelike.
const payloadBytes = 256

// The first byte of a payload says whether the next eight are a time or a serial number.
const (
	markTime   = 't'
	markSerial = 's'
	markBytes  = 9
)

// filler is random hexadecimal text. Zeros, or one payload repeated, would favour the systems that compress.
var filler = sync.OnceValue(func() []byte {
	text := make([]byte, 4<<20)
	for i := range text {
		text[i] = "0123456789abcdef"[rand.IntN(16)]
	}
	return text
})

// unmarked returns a payload that the caller must not change.
func unmarked(size int) []byte {
	at := rand.IntN(len(filler()) - size)
	return filler()[at : at+size : at+size]
}

func marked(size int, mark byte, value uint64) []byte {
	p := slices.Clone(unmarked(size))
	p[0] = mark
	binary.BigEndian.PutUint64(p[1:], value)
	return p
}

func markOf(payload []byte, mark byte) (value uint64, ok bool) {
	if len(payload) < markBytes || payload[0] != mark {
		return 0, false
	}
	return binary.BigEndian.Uint64(payload[1:]), true
}

// stamped makes a payload that carries a time.
func stamped(t time.Time) []byte { return marked(payloadBytes, markTime, uint64(t.UnixNano())) }

// dueOf reads the time in a payload, which is zero if it has none.
func dueOf(payload []byte) time.Time {
	if ns, ok := markOf(payload, markTime); ok {
		return time.Unix(0, int64(ns))
	}
	return time.Time{}
}

// Package bootid builds and reads boot IDs, each of which identifies one run of a node's process. An ID consists of a
// marker, the number of starts of the data directory, and random bits.
package bootid

const (
	mark       = 0x5ea1
	startBits  = 20
	randomBits = 64 - 16 - startBits
)

// New builds a boot ID from the start count and random bits. A count that does not fit is stored as 0, meaning unknown.
func New(start, random uint64) uint64 {
	if start >= 1<<startBits {
		start = 0
	}
	return mark<<(64-16) | start<<randomBits | random&(1<<randomBits-1)
}

// Start returns the start count in a boot ID, or 0 if the ID has none.
func Start(boot uint64) uint64 {
	if boot>>(64-16) != mark {
		return 0
	}
	return boot >> randomBits & (1<<startBits - 1)
}

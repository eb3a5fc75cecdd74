package stream

import "crypto/sha256"

// Originals says what an entry is a copy of, so that an erasure finds the entry even after its original is gone. A
// destination that publishes to a stream makes such a copy, and so does the export of a dead letter. It is a sequence
// of hashes: of the ID of each event that the copy descends from, and for an export of each attribute as name=value.
type Originals string

const (
	originalBytes = 16
	// MaxOriginalsBytes bounds Originals, which would otherwise grow with every round through a loop of streams.
	MaxOriginalsBytes = 256 * originalBytes
)

// Original returns the hash that stands for an ID or an attribute.
func Original(name string) Originals {
	sum := sha256.Sum256([]byte(name))
	return Originals(sum[:originalBytes])
}

// With adds an ID or an attribute.
func (o Originals) With(name string) Originals {
	if len(o) >= MaxOriginalsBytes {
		return o
	}
	return o + Original(name)
}

// AnyIn reports whether a set has one of the hashes.
func (o Originals) AnyIn(set map[Originals]bool) bool {
	for ; len(o) >= originalBytes; o = o[originalBytes:] {
		if set[o[:originalBytes]] {
			return true
		}
	}
	return false
}

package applylog

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/sealane/sealane/test/support/shardtest"
)

// summedState keeps the sum of the hashes of its pairs. The sum depends on the content alone, not on the writes that
// led to it, and needs no scan after each entry.
type summedState struct {
	*shardtest.Mem
	sum uint32
}

func (s *summedState) Set(key, value []byte) error {
	if err := s.subtract(key); err != nil {
		return err
	}
	s.sum += hashPair(key, value)
	return s.Mem.Set(key, value)
}

func (s *summedState) Delete(key []byte) error {
	if err := s.subtract(key); err != nil {
		return err
	}
	return s.Mem.Delete(key)
}

func (s *summedState) subtract(key []byte) error {
	old, ok, err := s.Get(key)
	if ok {
		s.sum -= hashPair(key, old)
	}
	return err
}

func hashPair(key, value []byte) uint32 {
	sum := sha256.Sum256(slices.Concat(binary.AppendUvarint(nil, uint64(len(key))), key, value))
	return binary.BigEndian.Uint32(sum[:])
}

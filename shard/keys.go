package shard

import (
	"github.com/sealane/sealane/shard/internal/command"
	"github.com/sealane/sealane/shard/internal/record"
)

// Reencrypt replaces ciphertexts in installed versions, after a rotation of the cluster keys.
type Reencrypt = command.Reencrypt

// Replacement is one secret of one version, encrypted with another key.
type Replacement = command.Replacement

// ScanDestinations calls fn with the installed versions until it returns false. It begins at the place from, or with
// nil at the first. next is the place of the version for which fn returned false, or nil after the last.
func ScanDestinations(r Reader, from []byte, fn func(*Destination) (bool, error)) (next []byte, err error) {
	return record.ScanDestinations(r, from, fn)
}

// DestinationIn returns the installed version that a record of the state holds, or nil for any other record.
func DestinationIn(key, value []byte) *Destination {
	if len(key) == 0 || key[0] != record.KeyDestination {
		return nil
	}
	d, err := record.DecodeDestination(value)
	if err != nil {
		return nil
	}
	return d
}

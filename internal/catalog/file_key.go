package catalog

import (
	"fmt"

	"github.com/sealane/sealane/shard/record"
)

// API keys can also be listed in a node's principals file. A node cannot edit that file, and an operator edits the
// files of several nodes one by one. So the control group records which of these keys are revoked. A revocation is
// never removed, because an old copy of the file may be put back on any node.

// MaxRevokedFileKeys bounds the stored revocations of API keys from the principals file.
const MaxRevokedFileKeys = 10_000

// RevokeFileKey revokes an API key that is listed in the principals file. A key that is already revoked keeps its audit
// record.
type RevokeFileKey struct{ ID, Actor, Reason string }

func fileKeyKey(id string) []byte { return append([]byte{keyRevokedFileKey}, id...) }

// FileKeyRevocation returns the audit record of the revocation of an API key from the principals file, or false if the
// key is not revoked.
func FileKeyRevocation(r Reader, id string) (Audit, bool, error) {
	return get[Audit](r, fileKeyKey(id))
}

// RevokedFileKeys returns the sorted IDs of the revoked API keys from the principals file.
func RevokedFileKeys(r Reader) ([]string, error) {
	return suffixes(r, []byte{keyRevokedFileKey}, []byte{keyRevokedFileKey + 1}, record.NoLimit)
}

func (c *RevokeFileKey) apply(st State, m *meta) (Result, error) {
	if c.ID == "" || len(c.ID) > maxKeyIDBytes {
		return Result{Err: fmt.Errorf("%w: the ID of a key must have 1 to %d bytes", ErrInvalid, maxKeyIDBytes)}, nil
	}
	_, revoked, err := FileKeyRevocation(st, c.ID)
	if err != nil {
		return Result{}, err
	}
	if revoked {
		return Result{}, nil
	}
	ids, err := RevokedFileKeys(st)
	if err != nil {
		return Result{}, err
	}
	if len(ids) >= MaxRevokedFileKeys {
		const text = "%w: %d keys of the file of principals are revoked, which is the limit; " +
			"remove this one from every file"
		return Result{Err: fmt.Errorf(text, ErrTooManyAPIKeys, len(ids))}, nil
	}
	return Result{Changed: true}, put(st, fileKeyKey(c.ID), m.audit(c.Actor, c.Reason))
}

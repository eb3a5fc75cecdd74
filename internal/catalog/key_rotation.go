package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/rules"
)

// A rotation of the cluster keys replaces ciphertexts inside the stored versions. It cannot make new versions, because
// messages are pinned to versions by number. The catalog holds no cluster key, so the proposer computes the new
// ciphertexts.
//
// Two late writers could bring an old ciphertext back. The first is an edit that was prepared before the new key was
// adopted. It is refused, because ApplyDestination names the adopted key that its proposer knew. The second is an
// install of a version that was read before its ciphertext was replaced. The shards refuse it, because each replacement
// starts a new erasure epoch.

// keyKeyRotation is the state key of the KeyRotation record. The other state keys are listed with keyMeta.
const keyKeyRotation byte = 0x50 // -> KeyRotation

const (
	// maxRetiredKeys bounds the key IDs in KeyRotation.Retired. It is several times the number of keys that a key file
	// holds.
	maxRetiredKeys = 64
	// maxKeyIDBytes bounds the ID of a cluster key, and of a revoked API key from the principals file.
	maxKeyIDBytes = 16
)

// KeyRotation is the control group's record of the cluster keys. It holds the IDs of keys, and never a key itself.
type KeyRotation struct {
	// Operation is the ID of the newest RotateKeys operation, which may have ended.
	Operation string `json:"operation,omitempty"`
	// Chosen is the ID of the key that the newest rotation distributes to the nodes. Adopted means that Chosen has
	// become Key.
	Chosen  string `json:"chosen,omitempty"`
	Adopted bool   `json:"adopted,omitempty"`
	// Key is the ID of the most recently adopted key. No older key is used to encrypt again.
	Key string `json:"key,omitempty"`
	// Retired are the keys that were replaced, the newest first.
	Retired []string `json:"retired,omitempty"`
}

// ChooseKey records which key an open RotateKeys operation rotates to. Adopt says that every member has that cluster
// key. It then becomes the adopted key, and the keys that Retired lists are recorded as retired.
type ChooseKey struct {
	Operation string
	Key       string
	Adopt     bool
	Retired   []string
}

// Reencrypt replaces ciphertexts in stored versions. It skips a replacement whose version or old ciphertext no longer
// exists.
type Reencrypt struct{ Replacements []Replacement }

// Replacement is one secret of one version, encrypted with another key. The old and the new ciphertext have the same
// length, so replacing the bytes leaves the encoded specification of any adapter valid.
type Replacement struct {
	Namespace, Name string
	Version         uint64
	Old, New        string
}

// GetKeyRotation reads the record of the cluster keys. The record is zero if no rotation was ever registered.
func GetKeyRotation(r Reader) (KeyRotation, error) {
	k, _, err := get[KeyRotation](r, []byte{keyKeyRotation})
	return k, err
}

// OpenRotation returns the RotateKeys operation that is still open, or nil if there is none.
func (k *KeyRotation) OpenRotation(r Reader) (*Operation, error) {
	if k.Operation == "" {
		return nil, nil
	}
	o, ok, err := GetOperation(r, k.Operation)
	if err != nil {
		return nil, err
	}
	if !ok || o.Kind != controlops.RotateKeys || o.State.Done() {
		return nil, nil
	}
	return &o, nil
}

// checkNoRotation refuses a new RotateKeys operation while another rotation is open.
func checkNoRotation(r Reader) (verdict, err error) {
	k, err := GetKeyRotation(r)
	if err != nil {
		return nil, err
	}
	o, err := k.OpenRotation(r)
	if o != nil {
		verdict = fmt.Errorf("%w: another operation is rotating the keys; wait for it, or cancel it",
			ErrTooManyOperations)
	}
	return verdict, err
}

func beginRotation(st State, m *meta, operation string) error {
	if err := endAllInvitations(st, m); err != nil {
		return err
	}
	k, err := GetKeyRotation(st)
	if err != nil {
		return err
	}
	return put(st, []byte{keyKeyRotation}, KeyRotation{Operation: operation, Key: k.Key, Retired: k.Retired})
}

func (c *ChooseKey) apply(st State, _ *meta) (Result, error) {
	malformed := func(id string) bool { return id == "" || len(id) > maxKeyIDBytes }
	if malformed(c.Key) || slices.ContainsFunc(c.Retired, malformed) {
		return Result{Err: fmt.Errorf("%w: the ID of a key must have 1 to %d bytes", ErrInvalid, maxKeyIDBytes)}, nil
	}
	k, err := GetKeyRotation(st)
	if err != nil {
		return Result{}, err
	}
	o, err := k.OpenRotation(st)
	if err != nil {
		return Result{}, err
	}
	if o == nil || o.ID != c.Operation {
		return Result{Err: fmt.Errorf("%w: operation %.80q is not rotating the keys", ErrStale, c.Operation)}, nil
	}
	// A late command from an earlier leader must not replace the key that this rotation has adopted.
	if k.Adopted && c.Key != k.Key {
		return Result{Err: fmt.Errorf("%w: the cluster key %s is adopted", ErrStale, k.Key)}, nil
	}
	k.Chosen = c.Key
	if c.Adopt {
		var retired []string
		for _, id := range slices.Concat(c.Retired, []string{k.Key}, k.Retired) {
			if id != "" && id != c.Key && len(retired) < maxRetiredKeys && !slices.Contains(retired, id) {
				retired = append(retired, id)
			}
		}
		k.Adopted = true
		k.Key = c.Key
		k.Retired = retired
	}
	return Result{Changed: true}, put(st, []byte{keyKeyRotation}, k)
}

// checkAdoptedKey refuses a definition whose proposer did not know the most recently adopted cluster key. Such a
// definition may hold secrets that are encrypted with a retired key.
func (c *ApplyDestination) checkAdoptedKey(r Reader, m *meta) (verdict, err error) {
	if !m.version.Has(rules.KeyRotation) {
		return nil, nil
	}
	k, err := GetKeyRotation(r)
	if err == nil && k.Key != c.AdoptedKey {
		verdict = fmt.Errorf("%w: the cluster key %s was adopted meanwhile", ErrStale, k.Key)
	}
	return verdict, err
}

func (c *Reencrypt) apply(st State, m *meta) (r Result, err error) {
	malformed := func(one Replacement) bool { return one.Old == "" || len(one.Old) != len(one.New) }
	if slices.ContainsFunc(c.Replacements, malformed) {
		return Result{Err: fmt.Errorf("%w: a ciphertext must keep its length", ErrInvalid)}, nil
	}
	for _, one := range c.Replacements {
		v, ok, err := GetVersion(st, one.Namespace, one.Name, one.Version)
		if err != nil {
			return Result{}, err
		}
		if !ok || !v.Spec.ReplaceSecret(one.Old, one.New) {
			continue
		}
		if err := put(st, versionKey(one.Namespace, one.Name, one.Version), v); err != nil {
			return Result{}, err
		}
		r.Reencrypted = append(r.Reencrypted, v)
		r.Changed = true
	}
	if r.Changed {
		m.Epoch++
	}
	return r, nil
}

// CustomerHeadersLabel is the destination label that lists the secret headers and other credentials set by the
// customer, each by its SecretMark. A credential that anybody else replaces gets a different mark, and so counts as set
// by the platform. If the label is lost, all credentials count as set by the platform.
const CustomerHeadersLabel = "sealane.io/portal-headers"

// SecretMark returns a short hash of a ciphertext. A destination's label can use the hash to refer to that secret.
func SecretMark(encrypted string) string {
	sum := sha256.Sum256([]byte(encrypted))
	return hex.EncodeToString(sum[:8])
}

// ReplaceSecret replaces the ciphertext old with next, which must have the same length, and updates the secret's
// SecretMark in the labels. It reports whether the definition contained old. It copies whatever it changes, so shallow
// copies of d are not affected.
func (d *Destination) ReplaceSecret(old, next string) (found bool) {
	replace := func(ref *SecretRef) {
		found = found || strings.Contains(ref.Encrypted, old)
		ref.Encrypted = strings.ReplaceAll(ref.Encrypted, old, next)
	}
	if d.HTTP != nil {
		h := *d.HTTP
		h.SigningSecrets = slices.Clone(h.SigningSecrets)
		for i := range h.SigningSecrets {
			replace(&h.SigningSecrets[i])
		}
		h.SecretHeaders = slices.Clone(h.SecretHeaders)
		for i := range h.SecretHeaders {
			replace(&h.SecretHeaders[i].Value)
		}
		d.HTTP = &h
	}
	if d.Target != nil && bytes.Contains(d.Target.Spec, []byte(old)) {
		t := *d.Target
		t.Spec = bytes.ReplaceAll(t.Spec, []byte(old), []byte(next))
		d.Target = &t
		found = true
	}
	if found {
		d.Labels = Labels(strings.ReplaceAll(string(d.Labels), SecretMark(old), SecretMark(next)))
	}
	return found
}

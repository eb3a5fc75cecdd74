package check

import (
	"crypto/sha256"

	"github.com/sealane/sealane/shard/record"
)

// Payloads are most of a state, so the first run reads the payloads of entries only once, in countPayloads. If some
// entry has no matching payload there, the second run looks up the payload of each entry to find out which one.

// payloadsMatch is the fact that every entry with a separate payload has the right one.
func payloadsMatch() fact { return newFact(record.KeyEntryPayload) }

// entryPayload checks an entry's payload against its hash, or leaves that to countPayloads.
func (c *checker) entryPayload(p *record.Partition, e *record.StreamEntry) {
	if !e.Given.IsZero() {
		c.has("given ID", record.Ref{}, record.GivenKey(nil, p, e.Given), true)
	}
	if hasSeparatePayload(e) {
		c.separatePayloads++
		if !c.expected.mustLookUp(payloadsMatch()) {
			return
		}
	}
	if c.unreadable(p.LoadPayload(c.r, e)) || sha256.Sum256(e.Payload) != e.PayloadHash {
		c.report("%v: the payload of entry %d is missing or not what was published", p.Part, e.Offset)
	}
}

func hasSeparatePayload(e *record.StreamEntry) bool { return uint64(len(e.Payload)) != e.PayloadBytes }

// countPayloads counts the stored payloads of entries, and compares each with its entry.
func (c *checker) countPayloads() (stored uint64) {
	var matching uint64
	c.each(record.KeyEntryPayload, func(k, payload []byte) {
		stored++
		entryKey := append([]byte{record.KeyEntry}, k[1:]...)
		e := c.read(record.GetRecord(c.r, entryKey, record.DecodeEntry))
		if e == nil || !hasSeparatePayload(e) {
			return // a moved payload has no entry
		}
		if uint64(len(payload)) == e.PayloadBytes && sha256.Sum256(payload) == e.PayloadHash {
			matching++
		}
	})
	if matching != c.separatePayloads {
		c.expected.doubt(payloadsMatch().fingerprint)
	}
	return stored
}

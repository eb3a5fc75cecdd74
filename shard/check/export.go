package check

import (
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// exports recounts the lanes that dead letters are exported through, and looks for the entries that each export must
// and must not have.
func (c *checker) exports() {
	c.eachRecord(record.KeyExport, record.DecodeExport, c.export)
	c.each(record.KeyExportBody, func(k, _ []byte) {
		if len(k) != 1+16+4 {
			c.report("body of an export with a key of %d bytes", len(k))
			return
		}
		exportKey := append(record.NewKey(record.KeyExport), k[1:]...)
		if c.read(record.GetRecord(c.r, exportKey, record.DecodeExport)) == nil {
			c.report("body %x of an export that is not there", k[1:])
		}
	})
}

func (c *checker) export(_ []byte, x *record.Export) {
	ref := record.Ref{ID: x.ID, Generation: x.Generation}
	id := x.ID.Local()
	n := c.counts(x.Lane)
	if s := message.ExportLaneState(x); s != record.StateUnspecified {
		message.CountIn(n, s)
		n.PendingBytes += x.PayloadBytes
		c.counts(x.Source).Held++
	}
	if x.InFlight() {
		n.OpenAttempts++
	}
	// A held export is not settled, and either waits or is in flight. Any other export is settled and does not wait.
	held := x.State.Held()
	settled := x.SettledIndex != 0
	if held == settled || held && x.Waiting == x.InFlight() || !held && x.Waiting {
		c.report("%s-%d: export is %s, waiting=%v, in flight=%v", x.ID, x.Generation, x.State, x.Waiting, x.InFlight())
	}
	if held && (x.State == record.ExportUncertain) != (x.Unknown > 0) {
		c.report("%s-%d: export is %s with %d unknown attempts", x.ID, x.Generation, x.State, x.Unknown)
	}
	lastWrong := (x.Attempts > 0) != (x.Last != nil) || x.Last != nil && x.Last.Number != x.Attempts
	firstWrong := (x.Attempts > 1) != (x.First != nil)
	if lastWrong || firstWrong {
		c.report("%s-%d: export keeps not the first and the last of its %d attempts", x.ID, x.Generation, x.Attempts)
	}
	if x.Waiting {
		c.has("export due", ref, record.ExportDueKey(x), true)
	}
	if x.Last != nil {
		key := record.OpenExportKey(id, x.Generation, x.Last.Number)
		c.has("open export", ref, key, x.InFlight())
	}
	c.has("export body", ref, record.ExportBodyKey(id, x.Generation), held)
	c.explained("export", ref, func(g *record.Generation) bool {
		return record.IsFailure(g.State) && g.Lane == x.Source
	})
}

// exportExplains reports an index entry unless the export that it names exists and fits the entry.
func (c *checker) exportExplains(what string, ref record.Ref, fits func(x *record.Export) bool) {
	x := c.read(record.GetExport(c.r, ref))
	if x == nil || !fits(x) {
		c.report("%s-%d: %s entry without an export that explains it", ref.ID, ref.Generation, what)
	}
}

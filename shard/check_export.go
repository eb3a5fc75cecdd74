package shard

// exports recounts the lanes that dead letters are exported through, and looks for the entries that each export must and must not have.
func (c *checker) exports() error {
	err := c.each(keyExport, func(_, v []byte) error {
		x, err := decodeExport(v)
		if err != nil {
			return err
		}
		return c.export(x)
	})
	if err != nil {
		return err
	}
	return c.each(keyExportBody, func(k, _ []byte) error {
		if len(k) != 1+16+4 {
			c.report("body of an export with a key of %d bytes", len(k))
			return nil
		}
		b, ok, err := c.r.Get(append(newKey(keyExport), k[1:]...))
		if err != nil {
			return err
		}
		if !ok {
			c.report("body %x of an export that is not there", k[1:])
			return nil
		}
		_, err = decodeExport(b)
		return err
	})
}

func (c *checker) export(x *Export) error {
	ref, id := Ref{x.ID, x.Generation}, x.ID.Local()
	n := c.counts(x.Lane)
	if s := x.laneState(); s != StateUnspecified {
		n.enter(s)
		n.PendingBytes += x.PayloadBytes
		c.counts(x.Source).Held++
	}
	if x.InFlight() {
		n.OpenAttempts++
	}
	if x.State.Held() == (x.SettledIndex != 0) || x.State.Held() && x.Waiting == x.InFlight() || !x.State.Held() && x.Waiting {
		c.report("%s-%d: export is %s, waiting=%v, in flight=%v", x.ID, x.Generation, x.State, x.Waiting, x.InFlight())
	}
	if x.State.Held() && (x.State == ExportUncertain) != (x.Unknown > 0) {
		c.report("%s-%d: export is %s with %d unknown attempts", x.ID, x.Generation, x.State, x.Unknown)
	}
	if (x.Attempts > 0) != (x.Last != nil) || x.Last != nil && x.Last.Number != x.Attempts || (x.Attempts > 1) != (x.First != nil) {
		c.report("%s-%d: export keeps not the first and the last of its %d attempts", x.ID, x.Generation, x.Attempts)
	}
	if x.Waiting {
		if err := c.has("export due", ref, exportDueKey(x), true); err != nil {
			return err
		}
	}
	if x.Last != nil {
		if err := c.has("open export", ref, openExportKey(id, x.Generation, x.Last.Number), x.InFlight()); err != nil {
			return err
		}
	}
	if err := c.has("export body", ref, exportBodyKey(id, x.Generation), x.State.Held()); err != nil {
		return err
	}
	return c.explained("export", ref, func(g *Generation) bool { return g.State == StateDeadLettered && g.Lane == x.Source })
}

// exportExplains reports whether an index entry for an export has a matching export record.
func (c *checker) exportExplains(what string, ref Ref, fits func(x *Export) bool) error {
	x, err := GetExport(c.r, ref)
	if err == nil && (x == nil || !fits(x)) {
		c.report("%s-%d: %s entry without an export that explains it", ref.ID, ref.Generation, what)
	}
	return err
}

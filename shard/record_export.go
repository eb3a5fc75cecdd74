package shard

func encodeExport(x *Export) []byte {
	e := newRecord(512)
	e.raw(x.ID[:])
	e.u32(x.Generation)
	e.byte(byte(x.State))
	e.u32(uint32(x.Source))
	e.u32(uint32(x.Lane))
	e.time(x.BeganAt)
	e.uint(x.BeganIndex)
	e.uint(x.PayloadBytes)
	e.time(x.NextAt)
	e.text(x.NextReason)
	e.bool(x.Waiting)
	e.u32(x.Attempts)
	e.u32(x.Counted)
	e.u32(x.NotPublished)
	e.u32(x.Unknown)
	e.exportAttempt(x.First)
	e.exportAttempt(x.Last)
	e.bool(x.Late != nil)
	if l := x.Late; l != nil {
		e.u32(l.Attempt)
		e.outcome(&l.Outcome)
		e.time(l.At)
		e.uint(l.Index)
	}
	e.time(x.SettledAt)
	e.uint(x.SettledIndex)
	e.text(x.Actor)
	e.text(x.Reason)
	e.text(x.OperationID)
	return e.b
}

func decodeExport(b []byte) (*Export, error) {
	d := openRecord("export", b)
	x := &Export{}
	d.fixed(x.ID[:])
	x.Generation = d.u32()
	x.State = ExportState(d.byte())
	x.Source = LaneID(d.u32())
	x.Lane = LaneID(d.u32())
	x.BeganAt = d.time()
	x.BeganIndex = d.uint()
	x.PayloadBytes = d.uint()
	x.NextAt = d.time()
	x.NextReason = d.text()
	x.Waiting = d.bool()
	x.Attempts = d.u32()
	x.Counted = d.u32()
	x.NotPublished = d.u32()
	x.Unknown = d.u32()
	x.First = d.exportAttempt()
	x.Last = d.exportAttempt()
	if d.bool() {
		x.Late = &LateExport{Attempt: d.u32(), Outcome: d.outcome(), At: d.time(), Index: d.uint()}
	}
	x.SettledAt = d.time()
	x.SettledIndex = d.uint()
	x.Actor = d.text()
	x.Reason = d.text()
	x.OperationID = d.text()
	if x.State < ExportPending || x.State > ExportAbandoned {
		d.fail("state %d is not known", x.State)
	}
	return x, d.finish()
}

// exportAttempt appends an attempt's own record as a field, or an empty field.
func (e *encoder) exportAttempt(a *ExportAttempt) {
	if a == nil {
		e.embed(nil)
		return
	}
	e.embed(encodeAttempt(nil, &a.Attempt))
	e.uint(a.Version)
}

func (d *decoder) exportAttempt() *ExportAttempt {
	b := d.embedded()
	if len(b) == 0 {
		return nil
	}
	a, err := decodeAttempt(b)
	if err != nil {
		d.fail("%v", err)
		return nil
	}
	return &ExportAttempt{Version: d.uint(), Attempt: *a}
}

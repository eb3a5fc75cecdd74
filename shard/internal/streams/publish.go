package streams

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Publish appends an entry, or schedules it. As for a submit, the order is shape, deduplication, validation, quota.
func (t *Tx) Publish(c *command.Publish) (command.Result, error) {
	e := c.Entry
	if rej := t.validateEntry(&e); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	if c.DeliverAt != 0 && !t.Follows(rules.PublishTimes) {
		return command.Result{Rejected: needsVersion("deliver_at", rules.PublishTimes)}, nil
	}
	h, err := t.LivePartition(c.Part)
	if err != nil || h == nil {
		return command.Result{Rejected: c.NotFound()}, err
	}
	if e.Repeated && !e.Given.IsZero() {
		if r, done, err := t.keptEvent(h.Partition, &e); err != nil || done {
			return r, err
		}
	}
	var displaced *record.Message
	if e.IdempotencyKey != "" {
		first, err := t.repeatedEntry(h.Partition, c)
		if err == nil && first == nil && h.Partition.Delays {
			first, displaced, err = t.repeatedDelay(c)
		}
		if err != nil {
			return command.Result{}, err
		}
		if first != nil {
			return *first, nil
		}
	}
	rej := t.CheckNotLate(c.SubmitBy, c.EpochLimit)
	if rej == nil && c.KeepKey == 0 { // an entry that a destination passes on was admitted in time
		rej = message.CheckWindow(t.Now, c.DeliverAt, e.ExpireAt)
	}
	if rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	d, s, err := t.StreamDefinition(c.Part)
	if err != nil {
		return command.Result{}, err
	}
	if c.DeliverAt > t.Now {
		return t.delay(h, c, displaced)
	}
	until := t.Now.Add(max(d.IdempotencyWindow, c.KeepKey))
	first := record.Published{Index: t.Entry.Index, Until: until, Given: e.Given}
	if rej, err := t.publishNow(h, s, &e, first); err != nil || rej != nil {
		return command.Result{Rejected: rej}, err
	}
	r := command.Result{Stream: command.NewStreamResult(record.KindPublish, e.Offset, nil)}
	r.SetGiven(e.Given)
	return r, nil
}

// repeatedEntry answers a publish whose idempotency key belongs to an entry, and returns nil for any other.
func (t *Tx) repeatedEntry(p *record.Partition, c *command.Publish) (*command.Result, error) {
	first, err := record.LiveKey(t.State, t.KeyBuf(), p, &c.Entry, &t.Meta.Reset, t.Now)
	if err != nil {
		return nil, err
	}
	if first == nil {
		return t.repeatErased(p, c)
	}
	r, err := t.repeatPublish(p, first, c)
	return &r, err
}

// publishNow appends an entry if its partition has room, and serves the local endpoints. See appendEntry for first.
func (t *Tx) publishNow(
	h *txn.CachedPart, s *stream.Stream, e *record.StreamEntry, first record.Published,
) (rej *record.Rejection, err error) {
	p := h.Partition
	e.PayloadBytes = uint64(len(e.Payload))
	if s.MaxBytes > 0 && p.Bytes+e.PayloadBytes > s.MaxBytes {
		if rej, err := t.makeRoom(h, s, e); err != nil || rej != nil {
			return rej, err
		}
	}
	caughtUp := p.Relayed == p.Head
	if err := t.appendEntry(h, e, first); err != nil {
		return nil, err
	}
	if err := t.CountPublished(p, e.PayloadBytes); err != nil {
		return nil, err
	}
	if caughtUp {
		h.Relayed, err = t.fanOut(h, e)
	}
	return nil, err
}

// nextOffset returns the offset that the partition's next entry gets.
func (t *Tx) nextOffset(p *record.Partition) uint64 {
	if t.Follows(rules.OffsetsSkipRestores) {
		return max(p.Head, t.Workspace.OffsetFloor) + 1
	}
	return p.Head + 1
}

// appendEntry gives an entry its offset and time, and stores it. If the entry has an idempotency key, appendEntry
// completes first and stores that as the key's record.
func (t *Tx) appendEntry(h *txn.CachedPart, e *record.StreamEntry, first record.Published) error {
	p := h.Partition
	if reset := &t.Meta.Reset; reset.UnderWay() {
		record.NoteReset(p, reset) // its pages may not have come here yet
	}
	if err := t.countOlderLabels(p); err != nil {
		return err
	}
	if p.FirstRecorded == 0 && p.Head > 0 && t.Follows(rules.DatedKeys) {
		if err := t.boundEarlierKeys(p); err != nil {
			return err
		}
	}
	if last := t.nextOffset(p) - 1; last > p.Head {
		record.SkipTo(p, last)
	}
	p.Head++
	if p.FirstRecorded == 0 && t.Follows(rules.Spans) {
		p.FirstRecorded = p.Head
	}
	if e.ExpireAt != 0 && t.Follows(rules.Spans) {
		p.LastExpiring = p.Head
	}
	p.Bytes += e.PayloadBytes
	p.Paired = p.Paired || e.Paired()
	p.HasCopies = p.HasCopies || e.Originals != ""
	h.Dirty = true
	h.Announce = true
	e.Offset = p.Head
	e.At = t.Now
	p.LabelBytes += record.LabelBytes(p, e)
	if e.IdempotencyKey != "" {
		// A scan of kept keys ends before MaxTime, so the key must expire earlier.
		e.KeyUntil = min(first.Until, policy.MaxTime-1)
		first.Until = e.KeyUntil
		first.Offset = e.Offset
		first.Fingerprints = EntryFingerprints(e)
		if t.Follows(rules.EventLookups) {
			first.At = e.At
		}
		day := record.KeyDayOf(p, e)
		if day == record.Undated && t.Follows(rules.DatedKeys) {
			p.UndatedUntil = max(p.UndatedUntil, e.KeyUntil)
		}
		if err := t.State.Set(day.Key(p, t.KeyBuf(), e), first.Encode(t.RecordBuf())); err != nil {
			return err
		}
	}
	if !e.Given.IsZero() {
		key := record.GivenKey(t.KeyBuf(), p, e.Given)
		if err := t.State.Set(key, record.EncodeGivenOffset(t.RecordBuf(), e.Offset)); err != nil {
			return err
		}
	}
	return t.SaveEntry(p, e)
}

// longestKeepKey is the highest Publish.KeepKey that a release before apply version 15 has proposed.
const longestKeepKey = 7 * record.Day

// boundEarlierKeys sets a partition's UndatedUntil for the idempotency keys from before apply version 15, by the
// longest window that its stream has had.
func (t *Tx) boundEarlierKeys(p *record.Partition) error {
	longest := longestKeepKey
	prefix := record.NewKey(record.KeyDestination).Text(p.Namespace).Text(p.Key)
	err := t.State.Scan(prefix, record.PrefixEnd(prefix), false, func(_, v []byte) (bool, error) {
		d, err := record.DecodeDestination(v)
		if err != nil {
			return false, err
		}
		longest = max(longest, d.IdempotencyWindow)
		if policy.LastOldVersion(d.Version) > 0 { // a removed version may have had any window
			longest = policy.MaxTime.Sub(0)
		}
		return true, nil
	})
	p.UndatedUntil = record.LatestTime(&t.Meta, t.Now).Add(longest)
	return err
}

// labelPage is how many entries from before apply version 10 one publish counts.
const labelPage = 64

// countOlderLabels extends a partition's LabelBytes by one page towards its oldest entry. Only publishes do that,
// because the count serves a quota on them.
func (t *Tx) countOlderLabels(p *record.Partition) error {
	if p.LabelsFrom == 1 || !t.Follows(rules.LabelTallies) {
		return nil
	}
	upper := record.KeyInPartition(p, nil, record.KeyEntry).U64(cmp.Or(p.LabelsFrom, p.Head+1))
	p.LabelsFrom = 1
	if p.Head == 0 {
		return nil
	}
	counted := 0
	return t.State.Scan(record.KeyInPartition(p, nil, record.KeyEntry), upper, true, func(_, v []byte) (bool, error) {
		e, err := record.DecodeEntry(v)
		if err != nil {
			return false, err
		}
		p.LabelBytes += record.LabelBytes(p, e)
		counted++
		if counted == labelPage {
			p.LabelsFrom = e.Offset
		}
		return counted < labelPage, nil
	})
}

func needsVersion(field string, rule rules.Rule) *record.Rejection {
	return record.ErrNotSupported.With(field, "needs apply version %d", rule)
}

func (t *Tx) validateEntry(e *record.StreamEntry) *record.Rejection {
	tooLong := func(version string) bool { return len(version) > record.MaxKeyBytes }
	switch {
	case (e.ExpireAt != 0 || e.Repeated) && !t.Follows(rules.PublishTimes):
		return needsVersion("expire_at", rules.PublishTimes)
	case len(e.Versions) > 0 && !t.Follows(rules.EventVersions):
		return needsVersion("event_type", rules.EventVersions)
	case (e.Whole || len(e.Parts) > 0 || e.Originals != "" || e.OriginalAt != 0 || !e.Given.IsZero()) &&
		!t.Follows(rules.WholeEvents):
		return needsVersion("versions", rules.WholeEvents)
	case e.ExpireAt < 0 || len(e.Versions) > stream.MaxVersions || slices.ContainsFunc(e.Versions, tooLong),
		len(e.Originals) > stream.MaxOriginalsBytes, e.OriginalAt < 0, e.OriginalAt > policy.MaxTime, !validParts(e):
		return record.ErrInvalidArgument.With("entry", "is malformed")
	case len(e.EventType) > record.MaxKeyBytes:
		return command.TooLong("event_type", record.MaxKeyBytes)
	case len(e.Origin) > record.MaxKeyBytes:
		return command.TooLong("origin_stream", record.MaxKeyBytes)
	}
	c := query.SubmitOfEntry(e)
	c.IdempotencyKey = e.IdempotencyKey
	return command.ValidateSubmit(c)
}

// validParts reports whether an entry has no parts, or parts that are versions of its type and make up its payload.
func validParts(e *record.StreamEntry) bool {
	n := len(e.Parts)
	foreign := func(part stream.Part) bool { return !slices.Contains(e.Versions, part.Type) }
	return n == 0 || e.Whole && n <= stream.MaxVersions && !slices.ContainsFunc(e.Parts, foreign) &&
		e.Parts.Start(n) == uint64(len(e.Payload))
}

// SaveEntry stores an entry. A large payload gets a record of its own, so that filters and trimming do not read it.
func (t *Tx) SaveEntry(p *record.Partition, e *record.StreamEntry) error {
	small := e.Payload
	if len(small) > record.SmallPayload {
		key := record.KeyInPartition(p, t.KeyBuf(), record.KeyEntryPayload).U64(e.Offset)
		if err := t.State.Set(key, e.Payload); err != nil {
			return err
		}
		small = nil
	}
	encoded := record.NewRecordIn(t.RecordBuf(), 0)
	encoded.Entry(e, small)
	return t.State.Set(record.KeyInPartition(p, t.KeyBuf(), record.KeyEntry).U64(e.Offset), encoded.B)
}

// repeatPublish answers a publish whose idempotency key is in use: with the first answer, or with the field that
// differs.
func (t *Tx) repeatPublish(p *record.Partition, f *record.Published, c *command.Publish) (command.Result, error) {
	for i, sum := range EntryFingerprints(&c.Entry) {
		if field := record.ComparedFields[i]; sum != f.Fingerprints[i] {
			rej := record.ErrIdempotencyConflict.With(field, "differs from that of entry %d-%d", p.Partition, f.Offset)
			return command.Result{Rejected: rej}, nil
		}
	}
	return t.firstAnswer(p, f, c.DeliverAt)
}

// firstAnswer is the result of a publish that repeats the content of an entry. It is refused if it asks for another
// time. An entry that was not delayed stores none, and stands for every time that had come.
func (t *Tx) firstAnswer(p *record.Partition, f *record.Published, deliverAt policy.Time) (command.Result, error) {
	otherTime := f.DeliverAt != 0 && deliverAt != f.DeliverAt || f.Delayed.IsZero() && f.At != 0 && deliverAt > f.At
	if otherTime && t.Follows(rules.RepeatsKeepTheirTime) {
		return command.Result{Rejected: message.OtherTime(f.EventID(p.Part).String())}, nil
	}
	r := command.Result{Index: f.Index, Deduplicated: true}
	r.Stream = command.NewStreamResult(record.KindPublish, f.Offset, nil)
	r.Stream.FirstPublishedAt = f.At
	r.SetGiven(f.Given)
	if !f.Delayed.IsZero() {
		r.Ref = record.Ref{ID: f.Delayed, Generation: 1}
		r.State = record.StateDelivered
	}
	if f.At != 0 || !t.Follows(rules.EventLookups) {
		return r, nil
	}
	e, err := query.StoredEntry(p, t.State, f.Offset)
	if e != nil {
		r.Stream.FirstPublishedAt = e.At
	}
	return r, err
}

// EntryFingerprints returns a checksum for each of record.ComparedFields, by which a repeated publish is compared.
func EntryFingerprints(e *record.StreamEntry) (out [len(record.ComparedFields)]uint64) {
	var attributes record.Encoder
	for _, a := range e.Attributes {
		attributes.Texts(a.Name, a.Value)
	}
	out[0] = record.Uint64At(e.PayloadHash[:])
	types := e.EventType + string(record.PackParts(e.Parts))
	for i, text := range [...]string{e.ContentType, types, e.Origin, string(attributes.B)} {
		out[i+1] = uint64(crc32.Checksum([]byte(text), record.CRCTable))
	}
	return out
}

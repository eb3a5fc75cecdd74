package record

import (
	"slices"

	"github.com/sealane/sealane/policy"
)

// Pin is a running backup's claim on what a restore needs to make the copies of the shards agree.
type Pin struct {
	Backup uint64      // 0 stands for all backups that give no ID
	Began  policy.Time // the backup has read no shard before this time; 0 if that is not known
	Until  policy.Time
}

// maxPins bounds the record. Further backups share the pin without an ID.
const maxPins = 16

// Pins are the pins of a shard, which may have ended. Before apply version 15 there is at most one, with only Until.
type Pins []Pin

// Until returns when the last pin ends, or 0.
func (all Pins) Until() (until policy.Time) {
	for _, p := range all {
		until = max(until, p.Until)
	}
	return until
}

// Since returns the beginning of the oldest backup that is running at a time, or MaxTime. Every shard's copy has what
// was done before then.
func (all Pins) Since(now policy.Time) policy.Time {
	since := policy.MaxTime
	for _, p := range all {
		if p.Until > now {
			since = min(since, p.Began)
		}
	}
	return since
}

// Renew returns the running pins after one backup's pin was made to last until a time. The present time ends the pin.
func (all Pins) Renew(backup uint64, now, until policy.Time) Pins {
	all = slices.DeleteFunc(all, func(p Pin) bool { return p.Until <= now || until <= now && p.Backup == backup })
	if until <= now {
		return all
	}
	find := func(id uint64) int { return slices.IndexFunc(all, func(p Pin) bool { return p.Backup == id }) }
	if find(backup) < 0 && len(all) >= maxPins {
		backup = 0
	}
	if i := find(backup); i >= 0 {
		all[i].Until = max(all[i].Until, until)
		return all
	}
	pin := Pin{Backup: backup, Began: now, Until: until}
	if i := find(0); i >= 0 { // the backup may have had that pin until now, as before the upgrade
		pin.Began = all[i].Began
	}
	return append(all, pin)
}

// GetPins reads the pins of a shard.
func GetPins(r Reader) (all Pins, err error) {
	b, ok, err := r.Get(NewKey(KeyEntryPin))
	if err != nil || !ok {
		return nil, err
	}
	d := OpenRecord("entry hold", b)
	until := d.Time()
	field := Decoder{B: d.Optional(tagPins)}
	if field.B == nil {
		return Pins{{Until: until}}, d.Finish()
	}
	for len(field.B) > 0 && field.err == nil {
		all = append(all, Pin{Backup: field.Uint(), Began: field.Time(), Until: field.Time()})
	}
	if field.err != nil {
		d.fail("malformed pins")
	}
	return all, d.Finish()
}

// SetPins stores the pins of a shard.
func SetPins(st State, all Pins) error {
	e := NewRecord(16)
	e.Time(all.Until())
	if !slices.Equal(all, Pins{{Until: all.Until()}}) {
		var field Encoder
		for _, p := range all {
			field.Uint(p.Backup)
			field.times(p.Began, p.Until)
		}
		e.Optional(tagPins, field.B)
	}
	return st.Set(NewKey(KeyEntryPin), e.B)
}

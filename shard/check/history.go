package check

import (
	"bytes"

	"github.com/sealane/sealane/shard/record"
)

// history checks that reads and retention will find every saved period. The counts cannot be recounted, because they
// outlive their messages.
func (c *checker) history() {
	c.read(record.ReadCalendar(c.r))
	c.savedHours()
	c.each(record.KeyUsage, func(k, v []byte) {
		namespace, day, err := record.ParseUsageKey(k)
		if c.fail(err) {
			return
		}
		if !bytes.Equal(k, record.UsageKey(namespace, record.PeriodOf(day, record.Day))) {
			c.report("usage of %s: key %x is not that of a day", namespace, k)
		}
		c.read(record.DecodeUsage(v))
	})
}

func (c *checker) savedHours() {
	c.each(record.KeyHour, func(k, v []byte) {
		id, hour, err := record.ParseHourKey(k)
		if c.fail(err) {
			return
		}
		if open := &c.lane(id).Hour; open.IsZero() || hour < open.Oldest || hour > open.Start {
			c.report("lane %d: saved hour %d is outside the lane's history", id, hour)
		}
		c.read(record.DecodeOutcomes(v))
	})
}

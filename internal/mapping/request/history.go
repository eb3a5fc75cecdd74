package request

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/policy"
)

// MaxPagePeriods bounds the periods that one page of histories covers, in all its rows together.
const MaxPagePeriods = 10_000

// PeriodUnit is the kind of period in which a history is counted.
type PeriodUnit struct {
	length      policy.Time
	plural      string
	usual, most int // the default and the maximum number of periods in a range
}

// The units of a destination's outcomes and of a namespace's usage.
var (
	Hours = PeriodUnit{length: policy.Time(time.Hour), plural: "hours", usual: 24, most: 240}
	Days  = PeriodUnit{length: policy.Time(24 * time.Hour), plural: "days", usual: 30, most: 500}
)

// Periods is a range of whole hours or UTC days.
type Periods struct {
	Since, Until policy.Time // Until is exclusive
	length       policy.Time
}

// Len returns the number of periods.
func (p Periods) Len() int { return p.Index(p.Until) }

// Index returns the number of the period that contains a time. The first is 0.
func (p Periods) Index(at policy.Time) int { return int((at - p.Since) / p.length) }

// Start returns when a period begins.
func (p Periods) Start(index int) policy.Time { return p.Since + policy.Time(index)*p.length }

// Periods rounds the fields since and until down to whole periods. Both are rounded alike, so that ranges which meet
// share no period. Without until, the last period is the one of now.
func (c *Checker) Periods(unit PeriodUnit, since, until *timestamppb.Timestamp, now policy.Time) Periods {
	end := now + unit.length
	if until != nil {
		end = c.Time("until", until, true)
	}
	p := Periods{length: unit.length}
	p.Until = end - end%unit.length
	start := max(p.Until-policy.Time(unit.usual)*unit.length, 0)
	if since != nil {
		start = c.Time("since", since, false)
	}
	p.Since = start - start%unit.length
	switch {
	case c.Err() != nil:
	case until != nil && start >= end:
		c.Fail("since", "must be before until, which is exclusive")
	case until != nil && p.Since == p.Until:
		c.Fail("until", "makes an empty range, because since and until are rounded down to whole %s in UTC", unit.plural)
	case p.Since >= p.Until:
		c.Fail("since", "is in the future")
	case p.Len() > unit.most:
		c.Fail("since", "makes a range of %d %s, the limit is %d", p.Len(), unit.plural, unit.most)
	}
	return p
}

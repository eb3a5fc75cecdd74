package input

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

var durationUnits = func() map[string]time.Duration {
	units := map[string]time.Duration{}
	for unit, names := range map[time.Duration]string{
		time.Nanosecond: "ns nanosecond nanoseconds", time.Microsecond: "us µs μs microsecond microseconds",
		time.Millisecond: "ms msec millis millisecond milliseconds", time.Second: "s sec secs second seconds",
		time.Minute: "m min mins minute minutes", time.Hour: "h hr hrs hour hours",
		day: "d day days", 7 * day: "w wk week weeks",
	} {
		for name := range strings.FieldsSeq(names) {
			units[name] = unit
		}
	}
	return units
}()

var (
	durationTerm  = regexp.MustCompile(`^(\d[\d_]*\.?\d*|\.\d+) ?(\pL+),? ?`)
	isoDuration   = regexp.MustCompile(`(?i)^P((?:[\d.]+[WD])*)(?:T((?:[\d.]+[HMS])+))?$`)
	clockDuration = regexp.MustCompile(`^(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$`)
	calendarUnit  = regexp.MustCompile(`(?i)^P[\d.]+[YM]|\d ?(mo|y)`)
	errDuration   = errors.New("want a duration like 15s, 1h30m or 7d")
)

// Duration reads 1h30m, 7d, 2 weeks, PT90M or 01:30:00. A day has 24 hours.
func Duration(text string) (time.Duration, error) {
	text = tidy(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if decimal.MatchString(text) {
		return 0, fmt.Errorf("want a duration with a unit, like %q", text+"s")
	}
	text, negative := strings.CutPrefix(text, "-")
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	if calendarUnit.MatchString(text) {
		return 0, errors.New("want a duration in days, like 30d: months and years vary in length")
	}
	if m := isoDuration.FindStringSubmatch(text); m != nil {
		text = strings.ToLower(m[1] + m[2])
	}
	d, err := sumTerms(clockDuration.ReplaceAllString(text, "${1}h${2}m${3}s"))
	if negative {
		d = -d
	}
	return d, err
}

func sumTerms(text string) (time.Duration, error) {
	sum := new(big.Rat)
	for first := true; first || text != ""; first = false {
		m := durationTerm.FindStringSubmatch(text)
		if m == nil {
			return 0, errDuration
		}
		amount, unit := exact(m[1]), durationUnits[strings.ToLower(m[2])]
		if amount == nil || unit == 0 {
			return 0, errDuration
		}
		if first && m[2] == "M" {
			return 0, fmt.Errorf("want %q for minutes, or a number of days: M could mean months", m[1]+"m")
		}
		sum.Add(sum, times(amount, int64(unit)))
		text = text[len(m[0]):]
	}
	nanos := new(big.Int).Quo(sum.Num(), sum.Denom())
	if !nanos.IsInt64() {
		return 0, errors.New("want a duration of at most 292 years")
	}
	return time.Duration(nanos.Int64()), nil
}

// FormatDuration formats a duration for a definition file: 1h30m, not 1h30m0s.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if d != 0 && d%time.Minute == 0 {
		s = strings.TrimSuffix(s, "0s")
	}
	if d != 0 && d%time.Hour == 0 {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// InDays is FormatDuration for a sentence, where several whole days are written as such.
func InDays(d time.Duration) string {
	if d > day && d%day == 0 {
		return fmt.Sprintf("%d days", d/day)
	}
	return FormatDuration(d)
}

// About describes a duration that is not exact, such as how long retries last. It rounds by at most a tenth.
func About(d time.Duration) string {
	for _, unit := range []time.Duration{day, time.Hour, time.Minute, time.Second} {
		if rounded := d.Round(unit); (d - rounded).Abs() <= d/10 {
			return "about " + InDays(rounded)
		}
	}
	return "about " + FormatDuration(d)
}

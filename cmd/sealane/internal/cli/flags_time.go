package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/input"
)

// Relative says what a duration means in a flag that takes a time.
type Relative int

const (
	// FromNow counts a duration forward from now, or back if it has a minus sign.
	FromNow Relative = iota
	// Ago counts a duration back from now, unless it begins with a plus sign or "in".
	Ago
	// pastBound is FromNow for a filter of past events, where a time in the future is probably a mistake.
	pastBound
)

var relativeExamples = map[Relative]string{
	FromNow:   "a duration from now, like 90s",
	Ago:       "how long ago, like 24h",
	pastBound: "how long ago, like -24h",
}

// ParseTime reads the value of the named flag: a time, or a duration that is relative to now. Use it only for a flag
// that also takes other things, and TimeVar otherwise.
func (a *App) ParseTime(name, text string, relative Relative) (time.Time, error) {
	d, err := input.Relative(text)
	if err != nil {
		t, err := input.Time(text)
		if errors.Is(err, input.ErrTime) {
			err = fmt.Errorf("want a time like 2026-01-02T15:04:05Z, a date, or %s", relativeExamples[relative])
		}
		return t, err
	}
	text = strings.TrimSpace(text)
	if relative == Ago && !strings.HasPrefix(text, "+") && !strings.HasPrefix(text, "in ") {
		d = -d.Abs()
	}
	if relative == pastBound && d > 0 {
		a.Warnf("--%s %s is in the future; a past time has a minus sign, as in -1h", name, text)
	}
	if a.relativeTimes == nil {
		a.relativeTimes = map[string]time.Time{}
	}
	a.relativeTimes[name] = a.Now().Add(d)
	return a.relativeTimes[name], nil
}

// TimeVar defines a flag that takes a time. Without the flag, *p stays nil.
func (a *App) TimeVar(f *pflag.FlagSet, p **timestamppb.Timestamp, name string, relative Relative, usage string) {
	f.Var(&timeValue{app: a, into: p, name: name, relative: relative}, name, usage)
}

type timeValue struct {
	app      *App
	into     **timestamppb.Timestamp
	name     string
	relative Relative
	text     string
}

func (*timeValue) Type() string { return "time" }

func (v *timeValue) String() string { return v.text }

func (v *timeValue) Set(text string) error {
	v.text = text
	if isBlank(text) { // checkLine refuses it, in the same words as for any flag
		return nil
	}
	t, err := v.app.ParseTime(v.name, text, v.relative)
	if err == nil {
		*v.into = timestamppb.New(t)
	}
	return err
}

// AbsoluteTimeFlags returns the flags that were given as durations from now, with their absolute times and each after a
// space. A repeated command needs them to make the same request.
func (a *App) AbsoluteTimeFlags() (flags string) {
	for _, name := range slices.Sorted(maps.Keys(a.relativeTimes)) {
		flags += " --" + name + " " + a.relativeTimes[name].UTC().Format(time.RFC3339Nano)
	}
	return flags
}

// RepeatableTimes refuses a duration from now in any flag if the flag called with is set. That flag makes the command
// safe to repeat, but a relative time would turn the repeat into a different request.
func (a *App) RepeatableTimes(cmd *cobra.Command, with string) error {
	if !cmd.Flags().Changed(with) || len(a.relativeTimes) == 0 {
		return nil
	}
	name := slices.Min(slices.Collect(maps.Keys(a.relativeTimes)))
	return Usagef("%s is %q, which a repeat would count from a later moment; "+
		"with --%s, give the time itself, as YYYY-MM-DDThh:mm:ssZ", name, cmd.Flag(name).Value, with)
}

// Period holds the flags that filter by the time of a past event, such as --failed-after, --failed-before and --since.
type Period struct{ after, before, since *timestamppb.Timestamp }

func (p *Period) Register(a *App, c *cobra.Command, event string) {
	a.BoundFlags(c, event, &p.after, &p.before)
	a.TimeVar(c.Flags(), &p.since, "since", Ago,
		"only "+event+" within this long before now, for example 1h, or since this time")
}

// BoundFlags defines the flags of a Period without --since, for a command's second period.
func (a *App) BoundFlags(c *cobra.Command, event string, after, before **timestamppb.Timestamp) {
	a.TimeVar(c.Flags(), after, event+"-after", pastBound,
		"only "+event+" at or after this time, or this long from now, for example -1h")
	a.TimeVar(c.Flags(), before, event+"-before", pastBound, "only "+event+" before this time")
}

// Bounds returns the start and the end of the period. A bound that was not given is nil.
func (p Period) Bounds(event string) (after, before *timestamppb.Timestamp, err error) {
	if p.since != nil && p.after != nil {
		return nil, nil, Usagef("since and %s-after exclude each other", event)
	}
	return cmp.Or(p.since, p.after), p.before, nil
}

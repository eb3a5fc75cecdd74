package cli

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/input"
)

// TimeFlag reads a time, or a duration from now.
func (a *App) TimeFlag(name, text string) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	t, err := input.Instant(text, a.Now())
	if err != nil {
		return nil, Usagef("%s is %q, %w", name, text, err)
	}
	if _, err := input.Relative(text); err == nil {
		if a.relativeTimes == nil {
			a.relativeTimes = map[string]time.Time{}
		}
		a.relativeTimes[name] = t
	}
	return timestamppb.New(t), nil
}

// AbsoluteTimeFlags returns the flags that were given as durations from now, with their absolute times and each after a
// space. A repeated command needs them to make the same request.
func (a *App) AbsoluteTimeFlags() (flags string) {
	for _, name := range slices.Sorted(maps.Keys(a.relativeTimes)) {
		flags += " --" + name + " " + a.relativeTimes[name].UTC().Format(time.RFC3339Nano)
	}
	return flags
}

// pastFlag is TimeFlag for past events. dayAgo is an example for the error message: how this flag spells one day ago.
func (a *App) pastFlag(name, text, dayAgo string) (*timestamppb.Timestamp, error) {
	t, err := a.TimeFlag(name, text)
	if errors.Is(err, input.ErrInstant) {
		err = Usagef("%s is %q, want a time like 2026-01-02T15:04:05Z, a date, or how long ago, like %s", name, text,
			dayAgo)
	}
	return t, err
}

// AgoFlag reads a time, or how long ago it was.
func (a *App) AgoFlag(name, text string) (*timestamppb.Timestamp, error) {
	if d, err := input.Relative(text); err == nil {
		text = (-d.Abs()).String()
	}
	return a.pastFlag(name, text, "24h")
}

// RepeatableTimes refuses a duration from now in the named flags if the flag called with is set. That flag makes the
// command safe to repeat, but a relative time would turn the repeat into a different request.
func RepeatableTimes(cmd *cobra.Command, with string, names ...string) error {
	if !cmd.Flags().Changed(with) {
		return nil
	}
	for _, name := range names {
		text := cmd.Flag(name).Value.String()
		if _, err := input.Relative(text); err == nil {
			return Usagef("%s is %q, which a repeat would count from a later moment; "+
				"with --%s, give the time itself, as YYYY-MM-DDThh:mm:ssZ", name, text, with)
		}
	}
	return nil
}

// Period holds the flags that filter by the time of a past event, such as --failed-after, --failed-before and --since.
type Period struct{ after, before, since string }

func (p *Period) Register(c *cobra.Command, event string) {
	p.RegisterBounds(c, event)
	c.Flags().StringVar(&p.since, "since", "",
		"only "+event+" within this long before now, for example 1h, or since this time")
}

// RegisterBounds is Register without --since, for a command's second period.
func (p *Period) RegisterBounds(c *cobra.Command, event string) {
	f := c.Flags()
	f.StringVar(&p.after, event+"-after", "",
		"only "+event+" at or after this time, or this long from now, for example -1h")
	f.StringVar(&p.before, event+"-before", "", "only "+event+" before this time")
}

// PeriodBounds parses the flags of a Period. A bound that was not given is nil.
func (a *App) PeriodBounds(p Period, event string) (after, before *timestamppb.Timestamp, err error) {
	if p.since != "" && p.after != "" {
		return nil, nil, Usagef("since and %s-after exclude each other", event)
	}
	if d, err := input.Relative(p.after); err == nil && d > 0 {
		a.Warnf("--%s-after %s is in the future, so nothing matches; for the past use --%[1]s-after -%[2]s",
			event, strings.TrimPrefix(p.after, "+"))
	}
	if d, err := input.Relative(p.before); err == nil && d > 0 {
		a.Warnf("--%s-before %s is in the future, so it excludes nothing; a past time has a minus sign, as in -1h",
			event, p.before)
	}
	if p.since != "" {
		after, err = a.AgoFlag("since", p.since)
	} else {
		after, err = a.pastFlag(event+"-after", p.after, "-24h")
	}
	if err == nil {
		before, err = a.pastFlag(event+"-before", p.before, "-24h")
	}
	return after, before, err
}

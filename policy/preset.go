package policy

import "time"

// Preset names a predefined retry policy. Besides supplying defaults, a preset changes three rules. Each wait of a
// schedule gets up to a fifth added as jitter, except under JitterNone or after a lane-level failure. The lifetime of
// an ordered message starts when the message becomes the head of its ordering key. And a message that is refused while
// others are delivered uses up its budget of attempts.
type Preset uint8

// Presets. Numbers are part of the state and log formats.
const (
	PresetNone     Preset = 0
	PresetStandard Preset = 1
)

// ShortRetrySpan is the result of Retry.Span below which retries are unlikely to outlast an ordinary outage.
const ShortRetrySpan = 10 * time.Minute

// StandardRetry is the standard preset: 12 attempts over two days.
func StandardRetry() Retry {
	r := DefaultRetry()
	r.Preset = PresetStandard
	r.MaxAttempts = 12
	r.InitialBackoff = 0
	r.Schedule = []time.Duration{
		time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute, 30 * time.Minute,
		2 * time.Hour, 5 * time.Hour, 10 * time.Hour, 14 * time.Hour, 20 * time.Hour,
	}
	return r
}

// Span returns the time from the first attempt to the last for a message that always fails at once, leaving jitter
// aside, and how many attempts fit the lifetime. The policy must be valid.
func (r Retry) Span() (span time.Duration, attempts uint32) {
	const growing = max(MaxSchedule, 64) // after this many waits, a schedule repeats and a backoff is at its cap
	for attempts = 1; attempts < r.MaxAttempts; attempts++ {
		wait := r.wait(uint64(attempts))
		if span+wait >= r.Lifetime {
			break
		}
		if attempts > growing {
			rest := time.Duration(r.MaxAttempts - attempts)
			if wait > 0 {
				rest = min(rest, (r.Lifetime-span-1)/wait)
			}
			return span + rest*wait, attempts + uint32(rest)
		}
		span += wait
	}
	return span, attempts
}

// FitsLifetime reports whether a message that always fails at once gets all its attempts, whatever the jitter.
func (r Retry) FitsLifetime() bool {
	r.Lifetime -= r.Lifetime / 6 // jitter lengthens a wait by up to a fifth
	_, attempts := r.Span()
	return attempts == r.MaxAttempts
}

// wait returns the wait after the n-th failure, without jitter. n counts from 1.
func (r Retry) wait(n uint64) time.Duration {
	if len(r.Schedule) == 0 {
		return backoff(r, n)
	}
	return max(r.Schedule[min(n, uint64(len(r.Schedule)))-1], 0)
}

// UsesOutageRules reports whether the policies set a field that apply version 7 does not have.
func UsesOutageRules(r Retry, c Circuit) bool {
	return r.Preset != PresetNone || c.OnServerErrors || c.Adaptive
}

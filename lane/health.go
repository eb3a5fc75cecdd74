package lane

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/policy"
)

// Condition summarizes a lane's health. A greater value is worse.
type Condition uint8

// Conditions. Numbers are part of the state and log formats.
const (
	Healthy  Condition = 0 // the initial condition, to which a delivery returns the lane
	Enabled  Condition = 1 // the lane was disabled, is enabled again, and has not delivered since
	Failing  Condition = 2 // the lane has failed for notify_after without a delivery
	Disabled Condition = 3 // the system has paused the lane
)

// DisabledCause says which setting disabled a lane.
type DisabledCause uint8

// Causes. Numbers are part of the state and log formats, and those of the public API.
const (
	CauseFailing DisabledCause = 1
	CauseGone    DisabledCause = 2
)

// String gives the name that protos and notifications use.
func (c DisabledCause) String() string {
	switch c {
	case CauseFailing:
		return "FAILING"
	case CauseGone:
		return "GONE"
	}
	return "DISABLED_CAUSE_UNSPECIFIED"
}

// GoneMessages is how many different messages must be answered with 410 before the receiver counts as gone.
const GoneMessages = 3

// quietShare limits how much a time without any try adds to a lane's failing time: at most disable_after/quietShare. So
// a lane is disabled only after several failures, however far apart they are.
const quietShare = 5

// Health is what a lane remembers of its failures since its last delivery. It decides when to notify that the lane is
// failing, and when to disable the lane. The zero value has no failures.
type Health struct {
	Condition  Condition
	Since      policy.Time // the time of the first failure
	ErrorClass string      // the error class of the last failure
	Detail     string      // the text of the last failure, if that failure was not an attempt
	// Ordinary is set once the delivery of something other than one of Sealane's own notifications has failed. Until
	// then, changes of the Condition cause no notification, so that a failed notification does not cause another.
	Ordinary bool

	// From is the time that disable_after counts from. It starts at Since, and moves forward when the lane tries
	// nothing for long after Until, so that an idle lane is not disabled for time in which it was not failing.
	From policy.Time
	// Until is when the next try is expected. The time between Until and the next failure is called quiet time.
	Until    policy.Time
	NotifyAt policy.Time // when the lane becomes Failing even without another failure; 0: not scheduled

	GoneSince policy.Time          // when the current unbroken run of 410 responses began
	Gone      [GoneMessages]uint64 // identifies the first distinct messages that got a 410 since GoneSince; 0: unused

	Cause      DisabledCause // set while the lane is Disabled
	DisabledAt policy.Time
}

// Setback is one failed attempt, dial or health check.
type Setback struct {
	ErrorClass, Detail string
	Next               policy.Time // when the lane is expected to try again; 0 if nothing waits
	Gone               uint64      // identifies the message if the response was 410; otherwise 0
	Final              bool        // the receiver is gone for good, and restricts a sender that goes on trying
	Ordinary           bool        // the failure held up something other than a notification
}

// OnSetback returns the health after a failure. Only a failure disables a lane, never the passing of time, so a
// receiver that has been repaired in the meantime is tried once more.
func (h Health) OnSetback(s Setback, cfg policy.Circuit, now policy.Time) Health {
	if h.Condition == Disabled {
		return h
	}
	if h.Since == 0 {
		h.Since = now
		h.From = now
		h.Until = now
	}
	uncounted := now.Sub(h.Until) - cfg.DisableAfter/quietShare
	if uncounted > 0 {
		h.From = h.From.Add(uncounted)
	}
	h.Until = max(h.Until, s.Next, now)
	h.ErrorClass = s.ErrorClass
	h.Detail = s.Detail
	h.Ordinary = h.Ordinary || s.Ordinary
	h.noteGone(s.Gone, now)
	notifyAt := h.Since.Add(cfg.NotifyDelay())
	switch {
	case s.Final:
		return h.disable(CauseGone, now)
	case cfg.DisableAfterGone > 0 && h.Gone[GoneMessages-1] != 0 && now.Sub(h.GoneSince) >= cfg.DisableAfterGone:
		return h.disable(CauseGone, now)
	case cfg.DisableAfter > 0 && now.Sub(h.From) >= cfg.DisableAfter:
		return h.disable(CauseFailing, now)
	case h.Condition != Failing && notifyAt <= h.Until:
		h.NotifyAt = notifyAt
	}
	return h.At(now)
}

// AfterPause returns a lane's health, adjusted for a pause that ended at lifted. The lane may have been unable to send,
// so the time from its next expected attempt until lifted counts towards neither disable_after nor disable_after_gone.
func (h Health) AfterPause(lifted policy.Time) Health {
	if h.Since == 0 || h.Condition == Disabled || lifted == 0 || lifted <= h.Until {
		return h
	}
	excused := lifted.Sub(h.Until)
	h.From = h.From.Add(excused)
	if h.GoneSince != 0 {
		h.GoneSince = h.GoneSince.Add(excused)
	}
	h.Until = lifted
	return h
}

// noteGone adds a message to the run of 410 responses. The message 0 stands for any other failure, which ends the run.
func (h *Health) noteGone(message uint64, now policy.Time) {
	if message == 0 {
		h.GoneSince = 0
		h.Gone = [GoneMessages]uint64{}
		return
	}
	h.GoneSince = cmp.Or(h.GoneSince, now)
	if free := slices.Index(h.Gone[:], 0); free >= 0 && !slices.Contains(h.Gone[:], message) {
		h.Gone[free] = message
	}
}

func (h Health) disable(cause DisabledCause, now policy.Time) Health {
	h.Condition = Disabled
	h.Cause = cause
	h.DisabledAt = now
	h.NotifyAt = 0
	return h
}

// At returns the health at a given time: the Condition becomes Failing once NotifyAt has passed.
func (h Health) At(now policy.Time) Health {
	if h.NotifyAt != 0 && h.NotifyAt <= now {
		h.Condition = Failing
		h.NotifyAt = 0
	}
	return h
}

// OnDelivery returns the health after a delivery, which clears all failures. A disabled lane stays disabled, even if a
// request that was already in flight is delivered.
func (h Health) OnDelivery() Health {
	if h.Condition == Disabled {
		return h
	}
	return Health{}
}

// OnEnable returns the health after a disabled lane has been enabled. Its failing time starts again from zero.
func (h Health) OnEnable() Health {
	if h.Condition != Disabled {
		return h
	}
	return Health{Condition: Enabled, Ordinary: h.Ordinary}
}

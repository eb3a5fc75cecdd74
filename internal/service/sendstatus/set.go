package sendstatus

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// A record of the control group that cannot be read only leaves a stop unexplained, so this file ignores those errors.

// versionsSearched bounds the search for the version that has switched a destination off.
const versionsSearched = 64

// IsSet reports whether somebody has set a stop, or the system has, so that it lasts until somebody ends it.
func IsSet(s *sealanev1.Stop) bool {
	return s.Cause <= sealanev1.StopCause_DISABLED && s.Cause != sealanev1.StopCause_SHARD_FAULT
}

func by(a catalog.Audit, s *sealanev1.Stop) *sealanev1.Stop {
	s.Actor = a.Actor
	s.Reason = a.Reason
	s.Since = convert.Timestamp(a.At)
	return s
}

// Namespace returns what stops everything in a namespace.
func (f Finder) Namespace(name string) (stops []*sealanev1.Stop) {
	control := f.groups.ControlState()
	cluster, _ := catalog.GetPause(control, "")
	own, _ := catalog.GetPause(control, name)
	if own.Suspended {
		n, _, _ := catalog.GetNamespace(control, name)
		deleted := f.newStop(sealanev1.StopCause_NAMESPACE_DELETED, name, "The namespace is deleted.")
		deleted.NewEvents = sealanev1.NewEvents_REFUSED
		stops = append(stops, by(n.Grace.Deleted, deleted))
	}
	if f.groups.AwaitsResume.Load() {
		stops = append(stops, f.newStop(sealanev1.StopCause_CLUSTER_RESTORED, name,
			"The whole cluster is paused since it was restored from a backup."))
	}
	if !cluster.By.IsZero() {
		stops = append(stops, by(cluster.By, f.newStop(sealanev1.StopCause_CLUSTER_PAUSED, name,
			"An operator has paused the whole cluster.")))
	}
	if !own.By.IsZero() {
		stops = append(stops, by(own.By, f.newStop(sealanev1.StopCause_NAMESPACE_PAUSED, name,
			"An operator has paused the whole namespace.")))
	}
	if f.customer && len(stops) > 0 {
		return []*sealanev1.Stop{f.onHold()}
	}
	return stops
}

// Set returns the stops of a lane for which IsSet holds. A lane that does not exist yet needs only its names.
func (f Finder) Set(l *record.LaneRecord, switchedOff bool) []*sealanev1.Stop {
	stops := f.Namespace(l.Namespace)
	if switchedOff {
		stops = append(stops, f.switchedOff(l))
	}
	if l.Gate == lane.GateClosed || l.PausedByOperator() {
		stops = append(stops, f.gate(l))
	}
	if l.Disabled() && l.Gate != lane.GateClosed {
		stops = append(stops, f.disabled(l))
	}
	return stops
}

func (f Finder) switchedOff(l *record.LaneRecord) *sealanev1.Stop {
	control := f.groups.ControlState()
	s := f.newStop(sealanev1.StopCause_SWITCHED_OFF, l.Destination, "The destination is switched off.")
	s.NewEvents = f.withoutIntake(l, sealanev1.NewEvents_SKIPPED)
	v, ok, _ := catalog.Newest(control, l.Namespace, l.Destination)
	if f.customer && v.Spec.OffByPlatform {
		s.Explanation = "The provider has switched the destination off."
		s.Action = ""
		s.Command = ""
		return s
	}
	byPlatform := v.Spec.OffByPlatform // its switch replaces the customer's
	for range versionsSearched {
		if !ok || !v.Spec.SwitchedOff || v.Spec.OffByPlatform != byPlatform {
			break
		}
		by(catalog.Audit{Actor: v.CreatedBy, Reason: v.Reason, At: v.CreatedAt}, s)
		v, ok, _ = catalog.GetVersion(control, l.Namespace, l.Destination, v.Version-1)
	}
	return s
}

// withoutIntake says what becomes of new events for a lane that takes no messages: submits are refused, and an
// endpoint's events fare as inStream says.
func (f Finder) withoutIntake(l *record.LaneRecord, inStream sealanev1.NewEvents_Value) sealanev1.NewEvents_Value {
	v, _, _ := catalog.Newest(f.groups.ControlState(), l.Namespace, l.Destination)
	if v.Spec.Subscribe != nil {
		return inStream
	}
	return sealanev1.NewEvents_REFUSED
}

func (f Finder) gate(l *record.LaneRecord) *sealanev1.Stop {
	if f.holds(l) {
		return f.onHold()
	}
	s := f.newStop(sealanev1.StopCause_PAUSED, l.Destination, "Delivery is paused.")
	if l.Gate == lane.GateClosed {
		s = f.newStop(sealanev1.StopCause_CLOSED, l.Destination, "It is closed, and takes no more messages.")
		// Unlike a switch, a close skips no event, so the next destination of its name can recover them.
		s.NewEvents = f.withoutIntake(l, sealanev1.NewEvents_WAIT)
	}
	return by(catalog.Audit{Actor: l.GateActor, Reason: l.GateReason}, s)
}

func (f Finder) disabled(l *record.LaneRecord) *sealanev1.Stop {
	text := "The destination was disabled after it kept failing: at the last try, %s."
	if l.Health.ErrorClass == policy.ClassWebhookDeleted {
		text = "The destination was disabled, because %s."
	}
	s := f.newStop(sealanev1.StopCause_DISABLED, l.Destination, text, failure.Text(l.Health.ErrorClass))
	s.Since = convert.Timestamp(l.Health.DisabledAt)
	s.ErrorClass = l.Health.ErrorClass
	s.ErrorSubclass = failure.Subclass(s.ErrorClass, l.Health.Detail)
	return s
}

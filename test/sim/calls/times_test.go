package calls

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// setting is a deliver_at or an expire_at, with the submit or reschedule that gave it. A nil time sets no limit.
type setting struct {
	call *exchange
	time *timestamppb.Timestamp
}

// checkTimes requires that no request arrives before its deliver_at, or after an expire_at that no operator has lifted.
func (l *ledger) checkTimes() error {
	for _, e := range l.events {
		if e.submit == nil {
			continue
		}
		deliverAt, expireAt := l.settingsOf(e)
		for _, w := range l.arrivals(e.submit.Destination, e.id) {
			due := func(s setting) bool { return !w.At.Before(s.time.AsTime()) }
			if valid := inForce(deliverAt, w.At); !slices.ContainsFunc(valid, due) {
				return fmt.Errorf("%s arrived %s before its deliver_at", w.ID, valid[0].time.AsTime().Sub(w.At))
			}
			inTime := func(s setting) bool { return s.time == nil || w.At.Sub(s.time.AsTime()) < transit }
			lifted := l.called(w.At, func(x *exchange) bool { return x.liftsExpireAt(e) })
			if valid := inForce(expireAt, w.At); !lifted && !slices.ContainsFunc(valid, inTime) {
				return fmt.Errorf("%s arrived %s after its expire_at", w.ID, w.At.Sub(valid[0].time.AsTime()))
			}
		}
	}
	return nil
}

func (l *ledger) settingsOf(e event) (deliverAt, expireAt []setting) {
	deliverAt = []setting{{e.call, e.submit.DeliverAt}}
	expireAt = []setting{{e.call, e.submit.ExpireAt}}
	for _, x := range l.calls {
		reschedule, _ := x.request.(*sealanev1.RescheduleRequest)
		if reschedule.GetId() != e.id || !x.mayHaveActed() {
			continue
		}
		deliverAt = append(deliverAt, setting{x, reschedule.DeliverAt})
		if reschedule.ExpireAt != nil {
			expireAt = append(expireAt, setting{x, reschedule.ExpireAt})
		}
	}
	return deliverAt, expireAt
}

// inForce returns the settings that may hold at a time. There are several if their calls overlap or got no answer.
func inForce(settings []setting, at time.Time) (valid []setting) {
	for _, s := range settings {
		replaces := func(next setting) bool {
			return next.call.err == nil && next.call.began.After(s.call.ended) && next.call.ended.Before(at)
		}
		if !s.call.began.After(at) && !slices.ContainsFunc(settings, replaces) {
			valid = append(valid, s)
		}
	}
	return valid
}

func (x *exchange) liftsExpireAt(e event) bool {
	if x.link != "" || !x.mayResend(e, e.submit.Destination) {
		return false
	}
	replay := x.operation().GetReplay()
	explicit := len(replay.GetMessageIds()) > 0 || replay.GetFilter().GetReason() == sealanev1.TerminalReason_EXPIRE_AT
	return explicit || replay.GetIgnoreExpireAt() || x.operation().GetRecover().GetIgnoreExpireAt()
}

package policy

import "time"

// GenerationDeadline is the first instant at which no admission is allowed any more: expire_at if the client set one (0
// means not), or the end of the lifetime, whichever comes first. The lifetime runs from the later of acceptance and
// deliver_at, so that a distant deliver_at does not use it up; a negative one counts as zero. byLifetime distinguishes
// EXPIRED (LIFETIME) from EXPIRED (EXPIRE_AT); on a tie the reason is expire_at. It saturates at MaxTime.
func GenerationDeadline(acceptedAt, deliverAt, expireAt Time, lifetime time.Duration) (at Time, byLifetime bool) {
	end := max(acceptedAt, deliverAt).Add(max(lifetime, 0))
	if expireAt != 0 && expireAt <= end {
		return expireAt, false
	}
	return end, true
}

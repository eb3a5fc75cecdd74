package stream

// Retention is a rule for trimming a partition.
type Retention uint8

// The retention rules.
const (
	KeepAll       Retention = iota
	KeepNewest              // keep the newest Maxlen entries, and trim older ones even if they are unread
	KeepUnsettled           // also keep every entry from the slowest subscription's first unsettled one
)

// Readers summarizes the subscriptions of a partition, which decide its retention rule.
type Readers struct {
	Groups, Pushes, EventStores int
	Longest                     uint64 // the largest maxlen that a subscription asks for
	// DefaultCap says that the only subscription is a group whose maxlen comes from a profile. Add does not set it.
	DefaultCap bool
}

// Add counts one subscription.
func (r *Readers) Add(t Type, maxlen uint64) {
	r.Longest = max(r.Longest, maxlen)
	switch t {
	case Group:
		r.Groups++
	case Push:
		r.Pushes++
	case EventStore:
		r.EventStores++
	}
}

// Merge adds the subscriptions that o has counted.
func (r *Readers) Merge(o Readers) {
	r.Groups = r.Groups + o.Groups
	r.Pushes = r.Pushes + o.Pushes
	r.EventStores = r.EventStores + o.EventStores
	r.Longest = max(r.Longest, o.Longest)
}

// Retention returns the rule for a stream with these subscriptions, and the maximum length that the rule applies (0 for
// KeepAll).
func (r *Readers) Retention(s *Stream) (Retention, uint64) {
	maxlen := r.Maxlen(s)
	switch {
	case maxlen == 0 || r.EventStores > 0:
		return KeepAll, 0
	case r.Pushes == 0 && r.Groups <= 1 && (s.Maxlen != nil || !r.DefaultCap):
		return KeepNewest, maxlen
	}
	return KeepUnsettled, maxlen
}

// Maxlen returns the stream's own maximum length if it sets one, and otherwise the largest that a subscription asks
// for. 0 means no limit.
func (r *Readers) Maxlen(s *Stream) uint64 {
	if s.Maxlen != nil {
		return *s.Maxlen
	}
	return r.Longest
}

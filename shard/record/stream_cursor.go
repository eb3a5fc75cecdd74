package record

import (
	"crypto/sha256"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// Cursor is the state of a subscription in one partition.
type Cursor struct {
	Part
	Type    stream.Type
	Maxlen  uint64
	Offset  uint64 // the last entry that the subscription has passed; see Position
	Seeks   uint32
	SeekID  string // the operation of the last seek
	Repeats uint64 // entries through this offset may have been handled before a seek or a restore

	// Of a group.
	Lane   LaneID
	Totals GroupTotals

	// Of an event_store subscription.
	Owner      string
	OwnedUntil policy.Time

	// Of a push subscription. A cursor that is Following is at least at Partition.Relayed, so that one write advances
	// thousands of cursors.
	Following bool
	Blocked   string
	Stopped   bool // its destination is disabled; from apply version 9

	Added policy.Time // when the cursor was created; 0 before apply version 9

	// Of a group.
	ByAge   [AgeLists]ListSummary
	DueFrom policy.Time // nothing in the lane is due earlier, so a lease need not scan deleted keys
	Queues  groupQueues
	Seeking policy.Time // nothing is leased until then, because a seek is still dropping messages
	// RecordMillis is the time in the ID of the last lease record, and Records counts the records with that time.
	RecordMillis, Records uint64
	Skips                 string // encoded; see SkipsOf. From apply version 11.
	// Spacing is the time between two leases of this partition under the group's rate limit, or 0 if it has none. Turn
	// is the time between two leases of the whole group. NextLease is when the next one is on pace. From apply
	// version 11.
	Spacing, Turn time.Duration
	NextLease     policy.Time
	// ReadableSince is when the group was created or last moved by a seek. No unread entry's lifetime starts earlier.
	// From apply version 15 a push subscription has the time of its last seek here.
	// KeyReleased is when an ordering key last became free, and ReleasedKey is that key's OrderHash. The lifetimes of
	// entries with that key start no earlier than KeyReleased. From apply version 13.
	ReadableSince, KeyReleased policy.Time
	ReleasedKey                string

	// Of a push subscription, from apply version 11.
	Off bool // its endpoint is switched off
	// Redefined is the position at the last change of its definition while no backup ran. Every later backup has the
	// messages of the entries up to there, so a restore does not put those entries through a newer filter.
	Redefined uint64
	// OptIn is that of the newest definition, and Earlier the choice that it replaced. From apply version 14.
	OptIn   []string
	Earlier stream.EarlierChoice

	// Of an event_store subscription.
	Fence     uint64 // partition 0 raises it with each claim; the others refuse a claim that does not raise theirs
	OwnerHash string // HashToken of the owner's token

	Origin  uint64 // Offset at creation or at the last seek
	Skipped uint64 // the stored part of Cursor.Dropped: entries that Offset has already skipped; from apply version 9

	// From apply version 15; see Spans.
	SeekParty Party  // who has made the last seek
	Listed    uint64 // the head at the last change of the filter, seek or cancellation
	Sought    uint64 // the head at the last seek
	First     uint64 // the first offset after the cursor when it was created; 0 for an older cursor
}

// GroupTotals count what became of a group's leases and messages in one partition.
type GroupTotals struct{ Acked, Nacked, LeasesEnded, DeadLettered, Discarded, Expired uint64 }

// Position is the offset of the last entry that the subscription has passed, or that retention has taken from it.
func (c *Cursor) Position(p *Partition) uint64 { return max(CursorReached(c, p), p.Trimmed) }

// CursorReached is the offset of the last entry that the subscription has passed. It is behind Position if retention
// has overtaken the cursor: a trim moves only the cursors of groups, since a partition may have too many others to
// write at once.
func CursorReached(c *Cursor, p *Partition) uint64 {
	if c.Following {
		return max(c.Offset, p.Relayed)
	}
	return c.Offset
}

// Token is a random secret that a consumer proves its lease or ownership with. The state holds only its hash.
type Token [12]byte

// HashToken returns the form in which the state holds a token.
func HashToken(k Token) [32]byte { return sha256.Sum256(k[:]) }

// CheckOwner refuses a token that is not the present owner's.
func (c *Cursor) CheckOwner(token Token) *Rejection {
	hash := HashToken(token)
	if c.OwnerHash != string(hash[:]) {
		return ErrNotOwner.With("owner_token",
			"is out of date: another consumer took over, or the subscription was moved; "+
				"read without it to claim it again")
	}
	return nil
}

// GetCursor reads a cursor, or returns nil if there is none.
func GetCursor(r Reader, p Part) (*Cursor, error) {
	return GetRecord(r, CursorKey(nil, KeyCursor, p), DecodeCursor)
}

func EncodeCursor(space []byte, c *Cursor) []byte {
	e := NewRecordIn(space, 128)
	n := &c.Totals
	e.summaries(c.ByAge)
	e.part(c.Part)
	e.Texts(string(c.Type), c.SeekID, c.Owner, c.OwnerHash, c.Blocked)
	e.Uints(c.Maxlen, c.Offset, uint64(c.Seeks), c.Repeats, uint64(c.Lane), c.Fence, c.Origin)
	e.Uints(n.Acked, n.Nacked, n.LeasesEnded, n.DeadLettered, n.Discarded)
	e.Time(c.DueFrom)
	e.Time(c.OwnedUntil)
	e.Bool(c.Following)
	e.optionalUint(tagSeeking, uint64(c.Seeking))
	e.optionalUint(tagAdded, uint64(c.Added))
	e.optionalUint(tagExpired, n.Expired)
	e.optionalUint(tagDroppedUnrelayed, c.Skipped)
	e.optionalUints(tagLastRecord, c.RecordMillis, c.Records)
	e.groupQueues(&c.Queues)
	e.optionalBool(tagStopped, c.Stopped)
	e.Optional(tagSkips, []byte(c.Skips))
	e.optionalUint(tagSpacing, uint64(c.Spacing))
	e.optionalUint(tagNextLease, uint64(c.NextLease))
	e.optionalBool(tagSwitchedOff, c.Off)
	e.optionalUint(tagTurn, uint64(c.Turn))
	e.optionalUint(tagRedefined, c.Redefined)
	e.optionalUint(tagReadableSince, uint64(c.ReadableSince))
	e.optionalUint(tagKeyReleased, uint64(c.KeyReleased))
	e.Optional(tagReleasedKey, []byte(c.ReleasedKey))
	e.optionalTexts(tagOptIn, c.OptIn)
	e.optionalTexts(tagEarlierOptIn, c.Earlier.OptIn)
	e.optionalUint(tagEarlierBefore, c.Earlier.Before)
	e.optionalUint(tagParty, uint64(c.SeekParty))
	e.optionalUint(tagListed, c.Listed)
	e.optionalUint(tagSought, c.Sought)
	e.optionalUint(tagFirstRecorded, c.First)
	return e.B
}

func DecodeCursor(b []byte) (*Cursor, error) {
	c := &Cursor{}
	return c, DecodeCursorInto(c, b)
}

// DecodeCursorInto is DecodeCursor into a zero record of the caller's.
func DecodeCursorInto(c *Cursor, b []byte) error {
	d := OpenRecord("cursor", b)
	c.ByAge = d.summaries()
	c.Part = d.part()
	c.Type = stream.Type(d.Text())
	c.SeekID = d.Text()
	c.Owner = d.Text()
	c.OwnerHash = d.Text()
	c.Blocked = d.Text()
	c.Maxlen = d.Uint()
	c.Offset = d.Uint()
	c.Seeks = d.U32()
	c.Repeats = d.Uint()
	c.Lane = LaneID(d.U32())
	c.Fence = d.Uint()
	c.Origin = d.Uint()
	c.Totals = GroupTotals{
		Acked:        d.Uint(),
		Nacked:       d.Uint(),
		LeasesEnded:  d.Uint(),
		DeadLettered: d.Uint(),
		Discarded:    d.Uint(),
	}
	c.DueFrom = d.Time()
	c.OwnedUntil = d.Time()
	c.Following = d.Bool()
	c.Seeking = policy.Time(d.optionalUint(tagSeeking, uint64(policy.MaxTime)))
	c.Added = policy.Time(d.optionalUint(tagAdded, uint64(policy.MaxTime)))
	c.Totals.Expired = d.optionalUint(tagExpired, maxUint64)
	c.Skipped = d.optionalUint(tagDroppedUnrelayed, maxUint64)
	d.optionalUints(tagLastRecord, &c.RecordMillis, &c.Records)
	c.Queues = d.groupQueues()
	c.Stopped = d.optionalBool(tagStopped)
	c.Skips = d.skips()
	c.Spacing = time.Duration(d.optionalUint(tagSpacing, uint64(policy.MaxTime)))
	c.NextLease = policy.Time(d.optionalUint(tagNextLease, uint64(policy.MaxTime)))
	c.Off = d.optionalBool(tagSwitchedOff)
	c.Turn = time.Duration(d.optionalUint(tagTurn, uint64(policy.MaxTime)))
	c.Redefined = d.optionalUint(tagRedefined, maxUint64)
	c.ReadableSince = policy.Time(d.optionalUint(tagReadableSince, uint64(policy.MaxTime)))
	c.KeyReleased = policy.Time(d.optionalUint(tagKeyReleased, uint64(policy.MaxTime)))
	c.ReleasedKey = string(d.Optional(tagReleasedKey))
	c.OptIn = d.optionalTexts(tagOptIn)
	c.Earlier.OptIn = d.optionalTexts(tagEarlierOptIn)
	c.Earlier.Before = d.optionalUint(tagEarlierBefore, maxUint64)
	c.SeekParty = d.party(tagParty)
	c.Listed = d.optionalUint(tagListed, maxUint64)
	c.Sought = d.optionalUint(tagSought, maxUint64)
	c.First = d.optionalUint(tagFirstRecorded, maxUint64)
	return d.Finish()
}

// Waited returns how much of a group's lifetime an unread entry has used up. It is 0 in a group without a lifetime.
func (c *Cursor) Waited(e *StreamEntry, lifetime time.Duration, now policy.Time) time.Duration {
	if c.ReadableSince == 0 || lifetime == time.Duration(policy.MaxTime) {
		return 0
	}
	since := max(e.At, c.ReadableSince)
	if e.OrderingKey != "" && c.KeyReleased > since {
		// A consumer that is busy with a slow message reads the key's next entry late. An idle consumer would have
		// queued that entry behind the key, where its lifetime does not run. So in both cases the entry's lifetime
		// starts when the key becomes free.
		if key := OrderHash(e.OrderingKey); string(key[:]) == c.ReleasedKey {
			since = c.KeyReleased
		}
	}
	return max(now.Sub(since), 0)
}

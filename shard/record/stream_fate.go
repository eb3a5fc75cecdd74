package record

// Fate is what a lane keeps of an event that is not an ordinary delivered one; see Spans. It has nothing of the event's
// content, and stays until the stream has lost the entry. From apply version 15.
type Fate struct {
	// Given counts the times that the lane got the event as a listed one, and Undelivered the times that it got the
	// event in any way and has nothing left to show for it.
	Given, Undelivered uint64
	// Ended is the last state of an undelivered message that was removed, or StateUnspecified if the lane has only
	// passed the event because it was withdrawn.
	Ended GenerationState
	// Withheld says that the platform has cancelled a message of the event, so that a customer cannot ask for it again.
	Withheld bool
}

// FatePrefix begins the keys of the fates that a lane has of a subscription in one partition.
func FatePrefix(l LaneID, p Part) KeyBuilder {
	return NewKey(KeyFate).Lane(l).Text(p.Key).U32(p.Partition)
}

// ParseFateKey returns what the key of a fate names. The Part lacks its namespace, which is that of the lane.
func ParseFateKey(key []byte) (l LaneID, p Part, offset uint64, ok bool) {
	subscription, rest, ok := cutKeyText(key[min(1+4, len(key)):])
	if !ok || len(rest) != 4+8 {
		return 0, p, 0, false
	}
	return LaneID(Uint32At(key[1:])), Part{Key: subscription, Partition: Uint32At(rest)}, Uint64At(rest[4:]), true
}

// GetFate reads a fate. It is zero if none is stored.
func GetFate(r Reader, l LaneID, p Part, offset uint64) (Fate, error) {
	f, err := GetRecord(r, FatePrefix(l, p).U64(offset), DecodeFate)
	if f == nil {
		return Fate{}, err
	}
	return *f, err
}

func EncodeFate(f *Fate) []byte {
	e := NewRecord(8)
	e.Uints(f.Given, f.Undelivered)
	e.byte(byte(f.Ended))
	e.Bool(f.Withheld)
	return e.B
}

func DecodeFate(b []byte) (*Fate, error) {
	d := OpenRecord("fate", b)
	f := &Fate{Given: d.Uint(), Undelivered: d.Uint(), Ended: GenerationState(d.byte()), Withheld: d.Bool()}
	return f, d.Finish()
}

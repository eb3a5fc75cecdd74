package record

import (
	"cmp"

	"github.com/sealane/sealane/internal/stream"
)

// eventCodecs add the fields of version 15 that make an event one thing.
func eventCodecs() (codecs []recordCodec) {
	given := stream.NewGivenID("shop", "orders:", 1, 2, 3)
	parts := stream.Parts{{Type: "a", Bytes: 4, Hash: [32]byte{5}}, {Type: "b", Bytes: 6, Hash: [32]byte{7}}}
	for _, c := range version14Codecs() {
		switch v := c.full.(type) {
		case *Message:
			v.OfEvent = OfEvent{Given: given, Originals: stream.Original("x"), OriginalAt: 11, Whole: true, Parts: parts}
			v.Slice = Slice{From: 8, Of: 9}
			c.name = "version 15 message"
		case *StreamEntry:
			v.Whole, v.Parts, v.Given, v.Originals = true, parts, given, stream.Original("x")
			v.OriginalAt = 11
			c.name = "version 15 entry"
		case *Published:
			v.Given, v.DeliverAt = given, 10
			c.name = "version 15 entry dedup"
		case *ShardMeta:
			v.Withdrawn.Began, v.Withdrawn.Index = 11, 12
			c.name = "version 15 meta"
		default:
			continue
		}
		codecs = append(codecs, c)
	}
	encode := func(v *Withdrawal) []byte { return EncodeWithdrawals(Withdrawals{*v}) }
	decode := func(b []byte) (*Withdrawal, error) {
		all, err := DecodeWithdrawals(b)
		if err != nil || len(*all) != 1 {
			return nil, cmp.Or(err, ErrCorrupt)
		}
		return &(*all)[0], nil
	}
	return append(codecs, codecOf("withdrawals", &Withdrawal{"shop", 1, 2, "a b", 3, 4, 5, true, true}, nil, encode, decode))
}

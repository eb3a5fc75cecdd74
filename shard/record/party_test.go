package record

import "testing"

// partyCodecs add the optional fields of rules.Parties.
func partyCodecs() []recordCodec {
	l := fullLane()
	l.GateParty = PartyPlatform
	var cursor Cursor
	for _, c := range version14Codecs() {
		if v, ok := c.full.(*Cursor); ok {
			cursor = *v
		}
	}
	cursor.SeekParty = PartyKey
	mark := &RelayMark{Offset: 1, Highest: 2, Seeks: 3, Restores: 4, Skips: RelaySkips{{From: 5}}, Listed: 6}
	return []recordCodec{
		codecOf("lane with a party", l, func(v *LaneRecord) { *v = *l }, own(EncodeLane), DecodeLane),
		codecOf("cursor with a party", &cursor, func(v *Cursor) { *v = cursor }, own(EncodeCursor), DecodeCursor),
		codecOf("relay mark with a party", mark, func(v *RelayMark) { *v = *mark }, own(EncodeRelayMark), DecodeRelayMark),
	}
}

func TestOnlyAnUnknownPartyGoesByTheName(t *testing.T) {
	for _, row := range []struct {
		party          Party
		name           string
		customer, link bool
	}{
		{PartyUnknown, "ada", false, false},
		{PartyUnknown, "portal:ada", true, true},
		{PartyPlatform, "portal:ada", false, false},
		{PartyKey, "portal:ada", true, false},
		{PartyLink, "ada", true, true},
	} {
		if row.party.IsCustomer(row.name) != row.customer || row.party.IsLink(row.name) != row.link {
			t.Errorf("%+v: customer %t, link %t", row, row.party.IsCustomer(row.name), row.party.IsLink(row.name))
		}
	}
}

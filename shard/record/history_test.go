package record

import (
	"strings"

	"github.com/sealane/sealane/policy"
)

func historyCodecs() []recordCodec {
	outcomes := Outcomes{
		Succeeded: 300, Failed: 2, Throttled: 3, Unknown: 4, Delivered: 5, DeadLettered: 6, Expired: 7, Cancelled: 8,
		Responses: [8]uint64{9, 10, 11, 12, 13, 14, 15, 16}, ResponseMicros: 17, FailedConnections: 1,
	}
	usage := Usage{Accepted: 18, AcceptedBytes: 19, Published: 20, PublishedBytes: 21, Delivered: 22, DeliveredBytes: 23}
	l := fullLane()
	addHealthSample(l)
	l.Hour = OpenHour{Start: 25, Oldest: 24, Outcomes: outcomes, Usage: usage}
	p := &Partition{
		Part: goldenPart.Stream(), Head: 300, Trimmed: 1, Bytes: 2, DroppedUnread: 4, Revision: 5, Relayed: 6,
		Restored: []uint64{7, 8}, Deleted: true, Retained: 10, RetainedBytes: 11, Erasures: 23,
		ID: 9, Day: OpenDay{Start: 26, Entries: 27, Bytes: 28},
	}
	calendar := &Calendar{HoursFrom: 1, UsageFrom: 2, Days: []policy.Time{3, 4}}
	return []recordCodec{
		codecOf("hour", &outcomes, nil, own(EncodeOutcomes), DecodeOutcomes),
		codecOf("usage", &usage, nil, own(EncodeUsage), DecodeUsage),
		codecOf("calendar", calendar, func(c *Calendar) { nilIfEmpty(&c.Days) }, own(EncodeCalendar), DecodeCalendar),
		codecOf("version 12 lane", l, fixLane, own(EncodeLane), DecodeLane),
		codecOf("version 12 partition", p, fixPartition, own(EncodePartition), DecodePartition),
	}
}

// lossTimeCodecs add the fields of version 14, such as the times of the last losses, to the samples of version 12.
func lossTimeCodecs() (codecs []recordCodec) {
	for _, c := range historyCodecs() {
		switch v := c.full.(type) {
		case *LaneRecord:
			v.FailedAt = FailureTimes{DeadLettered: 601, Discarded: 602, Expired: 603}
			v.Holds = LaneHolds{Operator: HoldTime{606, 607}, Own: HoldTime{608, 609}}
			v.Kept = KeptFailures{DeadLettered: "a place", Expired: "another", OrphanedAt: 620}
			v.CoveredThrough = AllCovered
		case *Partition:
			v.DroppedAt = 604
			v.ReadThrough = 605
			v.Delays, v.Paired = true, true
		default:
			continue
		}
		c.name = strings.Replace(c.name, "version 12", "version 14", 1)
		codecs = append(codecs, c)
	}
	return codecs
}

package record

import (
	"encoding/binary"
	"slices"
)

// Optional fields extend any record without a new record version, so an upgrade rewrites no state and a record that
// uses no new feature keeps its bytes. A record without optional fields is its version byte followed by its positional
// fields. A record with some sets a flag in that byte and lists them first:
//
//	record = 0x81 field+ 0x00 positional
//	field  = tag offset length value
//
// Tag, offset and length are minimal unsigned varints. The offset is the number of positional bytes that were written
// before the field. It ties the field to one nested or repeated part, such as the evidence of the third resolution.
// Fields are stored in the order in which they are written and a zero value is left out, so a record has one encoding.
//
// A reader fails on a field that it does not ask for. Skipping the field would drop it at the next rewrite, and
// replicas would diverge. A correct log never causes this: a tag is written only at an apply version that every replica
// supports.
//
// To add a field, add the next tag to the registry below, and call Optional (or optionalUint) at the same point of the
// record's encoder and decoder. A field that apply computes needs a rule in internal/rules, and is set only under it.
// One that is copied from a new field of a command needs none.

// HasOptional is set in the first byte of a record that has optional fields.
const HasOptional = 0x80

// fieldTag names an optional field. Numbers are part of the state format and are never reused.
type fieldTag uint64

// Tags, each with the records that use it. This block is their only registry, which TestRegistries enforces. All
// records share one tag space, because a nested part such as an attempt adds its fields to the list of the record that
// contains it.
const (
	tagApplyVersion     fieldTag = 1   // ShardMeta
	tagEvidenceDetails  fieldTag = 2   // Evidence
	tagEmbedded         fieldTag = 3   // a record within a record; see embed
	tagTargetUses       fieldTag = 4   // TargetRecord: uses plus one, if they are counted
	tagLastDropped      fieldTag = 5   // LaneRecord
	tagCauseState       fieldTag = 6   // OrderHead
	tagCause            fieldTag = 7   // OrderHead
	tagOriginalPlace    fieldTag = 8   // Message
	tagQueued           fieldTag = 9   // OperationRecord
	tagSelected         fieldTag = 10  // OperationRecord
	tagTraceState       fieldTag = 11  // Message
	tagHeaders          fieldTag = 12  // Message
	tagEvidenceBody     fieldTag = 13  // Evidence
	tagEvidenceDuration fieldTag = 14  // Evidence
	tagPreset           fieldTag = 15  // Destination
	tagOnServerErrors   fieldTag = 16  // Destination
	tagAdaptive         fieldTag = 17  // Destination
	tagOutageSince      fieldTag = 18  // CircuitState
	tagSlowOpenings     fieldTag = 19  // CircuitState
	tagIndefinite       fieldTag = 20  // CircuitState
	tagLastPublished    fieldTag = 21  // TargetRecord
	tagWakeIndex        fieldTag = 22  // TargetRecord
	tagWakeCursor       fieldTag = 23  // TargetRecord
	tagRefused          fieldTag = 24  // Generation
	tagLifetimeFromHead fieldTag = 25  // Generation
	tagMayArriveAgain   fieldTag = 26  // Generation
	tagCredentials      fieldTag = 27  // Attempt
	tagFailedAlone      fieldTag = 28  // Attempt
	tagCheckpoint       fieldTag = 29  // Attempt
	tagIdentity         fieldTag = 30  // TargetRecord
	tagPartitions       fieldTag = 31  // ShardMeta
	tagSource           fieldTag = 32  // Message
	tagConsumer         fieldTag = 33  // Attempt
	tagLeaseTerm        fieldTag = 34  // Attempt
	tagAckedLate        fieldTag = 35  // Generation
	tagListedFrom       fieldTag = 36  // LaneRecord
	tagIDSkew           fieldTag = 37  // LaneRecord
	tagKeyIndexed       fieldTag = 38  // Message
	tagPayloadRetention fieldTag = 39  // Destination
	tagPayloadRemoved   fieldTag = 40  // Message
	tagPayloadsThrough  fieldTag = 41  // LaneRecord
	tagErasureEpoch     fieldTag = 42  // ShardMeta
	tagFirstInQueue     fieldTag = 43  // OrderHead
	tagSeeking          fieldTag = 44  // Cursor
	tagAdded            fieldTag = 45  // Cursor
	tagDeparted         fieldTag = 46  // Partition
	tagSharedIn         fieldTag = 47  // Message
	tagShared           fieldTag = 48  // Partition
	tagLastRecord       fieldTag = 49  // Cursor
	tagRun              fieldTag = 50  // CircuitState
	tagTrialSize        fieldTag = 51  // CircuitState
	tagTrialLeft        fieldTag = 52  // CircuitState
	tagFailedRun        fieldTag = 53  // Generation
	tagSharedEnds       fieldTag = 54  // Generation
	tagExcusedUnknown   fieldTag = 55  // Generation
	tagOmittedAttempts  fieldTag = 56  // Generation
	tagSolitary         fieldTag = 57  // Attempt
	tagOutlasted        fieldTag = 58  // Attempt
	tagExcused          fieldTag = 59  // Attempt
	tagGroupQueues      fieldTag = 60  // Cursor
	tagErased           fieldTag = 70  // StreamEntry, Message, Generation, ShardMeta
	tagOrderHash        fieldTag = 71  // Message
	tagErasedEntries    fieldTag = 72  // Partition, ShardMeta
	tagLeftInStreams    fieldTag = 73  // OperationRecord
	tagAgeListing       fieldTag = 80  // Generation
	tagOldestPending    fieldTag = 81  // Cursor
	tagOldestBehindKey  fieldTag = 82  // Cursor
	TagConsumerCalls    fieldTag = 83  // the consumers of a group
	tagExpired          fieldTag = 84  // Cursor
	tagFollowNewest     fieldTag = 90  // Destination
	tagRepinnedFrom     fieldTag = 91  // Generation
	tagRepinnedAt       fieldTag = 92  // Generation
	tagUnknownElsewhere fieldTag = 93  // Generation
	tagFollowCursor     fieldTag = 94  // TargetRecord
	tagPublishedAt      fieldTag = 95  // Published
	tagHealth           fieldTag = 103 // LaneRecord
	tagNotices          fieldTag = 104 // LaneRecord
	tagHealthDue        fieldTag = 105 // LaneRecord
	tagPausedToo        fieldTag = 106 // LaneRecord
	tagThrottledSince   fieldTag = 107 // CircuitState
	tagHealthTimes      fieldTag = 108 // Destination
	tagRatePerMinute    fieldTag = 109 // Destination
	tagStopped          fieldTag = 110 // Cursor
	tagRecovered        fieldTag = 113 // OperationRecord
	tagOrderPlace       fieldTag = 114 // Generation
	tagDroppedUnrelayed fieldTag = 115 // Cursor
	tagMark             fieldTag = 119 // TargetRecord
	tagLimitations      fieldTag = 120 // TargetRecord
	tagClockReset       fieldTag = 121 // ShardMeta
	tagEntryResets      fieldTag = 122 // Partition
	tagRequestedAt      fieldTag = 123 // Generation
	tagGaps             fieldTag = 124 // Partition
	tagKeptNotices      fieldTag = 125 // LaneRecord
	tagTally            fieldTag = 126 // LaneRecord
	tagTallyComplete    fieldTag = 127 // LaneRecord
	tagTallyThrough     fieldTag = 128 // LaneRecord
	tagPushed           fieldTag = 129 // Partition
	tagEndpoints        fieldTag = 130 // Partition
	tagLabelBytes       fieldTag = 131 // Partition
	tagLifetime         fieldTag = 132 // Generation
	tagMoved            fieldTag = 133 // Partition
	tagSkips            fieldTag = 134 // Cursor
	tagSpacing          fieldTag = 135 // Cursor
	tagNextLease        fieldTag = 136 // Cursor
	tagSwitchedOff      fieldTag = 137 // Cursor, Destination
	tagTurn             fieldTag = 138 // Cursor
	tagRedefined        fieldTag = 139 // Cursor
	tagThrottled        fieldTag = 140 // Generation
	tagExportExpired    fieldTag = 141 // Destination
	tagLaneErrorClass   fieldTag = 150 // Generation
	tagLaneErrorDetail  fieldTag = 151 // Generation
	tagDeliveredAt      fieldTag = 152 // Message
	tagPreview          fieldTag = 160 // OperationRecord
	tagUnread           fieldTag = 161 // OperationRecord
	tagRelaySkips       fieldTag = 162 // RelayMark
	tagWithdrawn        fieldTag = 163 // Generation
	tagOpenHour         fieldTag = 164 // LaneRecord
	tagOpenDay          fieldTag = 165 // Partition
	tagReadableSince    fieldTag = 166 // Cursor
	tagKeyReleased      fieldTag = 167 // Cursor
	tagReleasedKey      fieldTag = 168 // Cursor
	tagPacedByAge       fieldTag = 169 // Generation
	tagScheduledAt      fieldTag = 170 // Generation
	tagKeyExtras        fieldTag = 171 // Generation
	tagExtra            fieldTag = 172 // Attempt
	tagFailingSince     fieldTag = 173 // TargetRecord
	tagRetriesUntil     fieldTag = 174 // TargetRecord
	tagRecoveryIndex    fieldTag = 175 // TargetRecord
	tagRecoveredAt      fieldTag = 176 // TargetRecord
	tagStalled          fieldTag = 177 // TargetRecord
	tagAttemptBytes     fieldTag = 178 // Generation
	tagTallyAttempts    fieldTag = 179 // LaneRecord
	tagTest             fieldTag = 180 // Generation
	tagWakeAsked        fieldTag = 181 // TargetRecord
	tagPauseRevision    fieldTag = 182 // ShardMeta
	tagPauseCount       fieldTag = 183 // ShardMeta
	tagPauseLifted      fieldTag = 184 // ShardMeta
	tagTaken            fieldTag = 185 // OperationRecord
	tagMoves            fieldTag = 186 // OperationRecord
	tagWritten          fieldTag = 187 // Destination
	tagStableIDsAfter   fieldTag = 188 // ShardMeta
	tagReceiverError    fieldTag = 189 // Attempt
	tagHadReceiverError fieldTag = 190 // Generation, Message
	tagHoldsFrom        fieldTag = 191 // ShardMeta
	tagOuterHold        fieldTag = 192 // ShardMeta, LaneRecord
	tagRestoredHold     fieldTag = 193 // ShardMeta
	tagNamespaceHolds   fieldTag = 194 // ShardMeta
	tagOwnHold          fieldTag = 195 // LaneRecord
	tagHoldsSeen        fieldTag = 196 // Generation
	tagByDefault        fieldTag = 197 // Generation
	tagKeptDeadLetters  fieldTag = 198 // LaneRecord
	tagReadThrough      fieldTag = 199 // Partition
	tagFailedAt         fieldTag = 200 // LaneRecord
	tagDroppedAt        fieldTag = 201 // Partition
	tagKeptExpired      fieldTag = 202 // LaneRecord
	tagOrphanedAt       fieldTag = 203 // LaneRecord
	tagEntryExpireAt    fieldTag = 204 // StreamEntry
	tagVersions         fieldTag = 205 // StreamEntry
	tagRepeated         fieldTag = 206 // StreamEntry
	tagDelayed          fieldTag = 207 // Message, Published, Partition
	tagVersioned        fieldTag = 208 // Partition
	tagOptIn            fieldTag = 209 // Cursor
	tagEarlierOptIn     fieldTag = 210 // Cursor
	tagEarlierBefore    fieldTag = 211 // Cursor
	tagCancelledIn      fieldTag = 212 // Generation
	tagCoveredBy        fieldTag = 213 // DeadLetter
	tagCoveredThrough   fieldTag = 214 // LaneRecord
	tagParty            fieldTag = 230 // LaneRecord, Cursor
	tagWholeVersions    fieldTag = 232 // StreamEntry, in place of tagVersions
	tagParts            fieldTag = 233 // StreamEntry, Message
	tagGiven            fieldTag = 234 // StreamEntry, Message, Published
	tagOriginals        fieldTag = 235 // StreamEntry, Message
	tagWhole            fieldTag = 236 // Message
	tagSlice            fieldTag = 237 // Message
	tagRowVersion       fieldTag = 238 // LeaseRecord
	tagDeliverAt        fieldTag = 239 // Published
	tagWithdrawals      fieldTag = 240 // ShardMeta
	tagHasCopies        fieldTag = 241 // Partition
	tagOriginalAt       fieldTag = 242 // StreamEntry, Message
	tagListed           fieldTag = 243 // Cursor, RelayMark
	tagSought           fieldTag = 244 // Cursor
	tagFirstRecorded    fieldTag = 245 // Cursor, Partition
	tagRecoveredEvents  fieldTag = 246 // OperationRecord
	tagAtLeast          fieldTag = 247 // OperationRecord
	tagWalk             fieldTag = 248 // OperationRecord
	tagWalkDone         fieldTag = 249 // OperationRecord
	tagLastExpiring     fieldTag = 250 // Partition
	tagUndatedUntil     fieldTag = 251 // Partition
	tagPins             fieldTag = 252 // Pins
)

// Optional adds a field at the current position, unless its value is empty.
func (e *Encoder) Optional(tag fieldTag, value []byte) {
	if len(value) == 0 {
		return
	}
	if e.listEnd == 0 {
		e.B[0] |= HasOptional
		e.B = slices.Insert(e.B, 1, 0)
		e.listEnd = 1
	}
	var space [3 * binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(space[:0], uint64(tag))
	head = binary.AppendUvarint(head, uint64(len(e.B)-e.listEnd-1))
	head = binary.AppendUvarint(head, uint64(len(value)))
	e.B = slices.Insert(e.B, e.listEnd, head...)
	e.B = slices.Insert(e.B, e.listEnd+len(head), value...)
	e.listEnd += len(head) + len(value)
}

func (e *Encoder) optionalUint(tag fieldTag, v uint64) {
	if v != 0 {
		var space [binary.MaxVarintLen64]byte
		e.Optional(tag, binary.AppendUvarint(space[:0], v))
	}
}

func (e *Encoder) optionalBool(tag fieldTag, v bool) {
	if v {
		e.optionalUint(tag, 1)
	}
}

// optionalUints adds several numbers as one field, unless all are zero.
func (e *Encoder) optionalUints(tag fieldTag, values ...uint64) {
	if slices.Max(values) != 0 {
		var space [4 * binary.MaxVarintLen64]byte
		field := space[:0] // an Encoder would move the space to the heap
		for _, v := range values {
			field = binary.AppendUvarint(field, v)
		}
		e.Optional(tag, field)
	}
}

// optionalTexts adds a list of texts as one field, unless the list is empty.
func (e *Encoder) optionalTexts(tag fieldTag, texts []string) {
	var field Encoder
	field.Texts(texts...)
	e.Optional(tag, field.B)
}

// embed appends another record as a length-prefixed field. A record that has optional fields is itself stored as an
// optional field, so that the first byte of the outer record always tells whether apply version 7 can read the whole.
func (e *Encoder) embed(record []byte) {
	if len(record) > 0 && record[0]&HasOptional != 0 {
		e.Optional(tagEmbedded, record)
		record = nil
	}
	e.Bytes(record)
}

// Optional returns the value of the field at the current position, not a copy; nil if the record has none.
func (d *Decoder) Optional(tag fieldTag) []byte {
	// The low seven bits of the next tag rule out most absent fields without parsing.
	if len(d.list) == 0 || d.list[0]&0x7f != byte(tag&0x7f) {
		return nil
	}
	f, rest := cutField(d.list)
	if f.tag != tag || f.offset != uint64(d.size-len(d.B)) {
		return nil
	}
	d.list = rest
	return f.value
}

// optionalUint reads a number from 1 to most, or returns 0 if the field is absent.
func (d *Decoder) optionalUint(tag fieldTag, most uint64) uint64 {
	b := d.Optional(tag)
	if b == nil {
		return 0
	}
	v, n := minimalUvarint(b)
	if n != len(b) || v == 0 || v > most {
		d.fail("optional field %d is not a number from 1 to %d", tag, most)
		return 0
	}
	return v
}

func (d *Decoder) optionalBool(tag fieldTag) bool { return d.optionalUint(tag, 1) == 1 }

// optionalTexts reads what Encoder.optionalTexts wrote.
func (d *Decoder) optionalTexts(tag fieldTag) (texts []string) {
	field := Decoder{B: d.Optional(tag)}
	for len(field.B) > 0 && field.err == nil {
		texts = append(texts, field.Text())
	}
	if field.err != nil {
		d.fail("optional field %d is not a list of texts", tag)
	}
	return texts
}

// optionalUints reads what Encoder.optionalUints wrote. It leaves the numbers alone if the field is absent.
func (d *Decoder) optionalUints(tag fieldTag, into ...*uint64) {
	b := d.Optional(tag)
	if b == nil {
		return
	}
	complete, allZero := true, true
	for _, dst := range into {
		v, n := minimalUvarint(b)
		*dst = v
		if n == 0 {
			complete = false
			break
		}
		b = b[n:]
		allZero = allZero && v == 0
	}
	if !complete || allZero || len(b) > 0 {
		d.fail("optional field %d is not %d numbers", tag, len(into))
	}
}

// embedded returns what embed was given, not a copy.
func (d *Decoder) embedded() []byte {
	extended := d.Optional(tagEmbedded)
	plain := d.take(d.Uint())
	switch {
	case extended == nil && (len(plain) == 0 || plain[0]&HasOptional == 0):
		return plain
	case extended != nil && len(plain) == 0 && extended[0]&HasOptional != 0:
		return extended
	}
	d.fail("embedded record is in the wrong place for its format")
	return nil
}

// splitOptional sets the list of optional fields aside, so that the positional fields come next.
func (d *Decoder) splitOptional() {
	rest := d.B
	for len(rest) > 0 && rest[0] != 0 {
		_, rest = cutField(rest)
	}
	if len(rest) == 0 || len(rest) == len(d.B) {
		d.fail("malformed list of optional fields")
		return
	}
	d.list = d.B[:len(d.B)-len(rest)]
	d.B = rest[1:]
	d.size = len(d.B)
}

// optionalField is one item of a record's list.
type optionalField struct {
	tag    fieldTag
	offset uint64
	value  []byte
}

// cutField parses the first field of a list. The value of a malformed field is nil.
func cutField(list []byte) (f optionalField, rest []byte) {
	var head [3]uint64
	for i := range head {
		v, n := minimalUvarint(list)
		if n == 0 {
			return f, nil
		}
		head[i] = v
		list = list[n:]
	}
	length := head[2]
	if length == 0 || length > uint64(len(list)) {
		return f, nil
	}
	return optionalField{tag: fieldTag(head[0]), offset: head[1], value: list[:length]}, list[length:]
}

// minimalUvarint returns a number and its size, which is 0 unless b begins with the number's shortest encoding.
func minimalUvarint(b []byte) (uint64, int) {
	v, n := binary.Uvarint(b)
	if n <= 0 || n > 1 && b[n-1] == 0 {
		return 0, 0
	}
	return v, n
}

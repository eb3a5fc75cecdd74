package ingest

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// addVersions makes one entry of all versions of an event. Before apply version 15, an entry stays one of a pair.
func (p Publisher) addVersions(
	ctx context.Context, e *envelope, d *definitions.Definition, m *sealanev1.PublishRequest,
	entry *record.StreamEntry,
) error {
	platform, newer := d.Platform(), m.GetVersions()
	if len(newer) > 0 {
		if err := p.s.upgrader.Require(ctx, rules.WholeEvents, "versions"); err != nil {
			return err
		}
	} else if platform.VersionsOf(entry.EventType) == nil || !p.takesWholeEvents(e) {
		platform.Label(entry, false)
		return nil
	}
	if checkVersions(platform, entry.EventType, newer) != nil {
		// The catalog may have been changed through another node a moment ago.
		p.s.groups.Control.CatchUp(ctx)
		var err error
		if platform, err = p.s.definitions.Platform(); err != nil {
			return err
		}
		if refusal := checkVersions(platform, entry.EventType, newer); refusal != nil {
			if err := p.refuseUnlessRepeated(ctx, d, entry, refusal); err != nil {
				return err
			}
		}
	}
	if len(newer) > 0 {
		payloads := [][]byte{entry.Payload}
		entry.Parts = stream.Parts{partOf(entry.EventType, entry.Payload)}
		for _, version := range platform.VersionsOf(entry.EventType) {
			if payload, given := newer[version]; given {
				payloads = append(payloads, payload)
				entry.Parts = append(entry.Parts, partOf(version, payload))
			}
		}
		entry.Payload = slices.Concat(payloads...)
	}
	entry.Whole = true
	platform.Label(entry, true)
	return nil
}

// refuseUnlessRepeated lets a publish go on to its shard if its key is in use. The first call may have been accepted
// before the catalog was changed or the cluster upgraded, and a refusal would say that it was not.
func (p Publisher) refuseUnlessRepeated(
	ctx context.Context, d *definitions.Definition, entry *record.StreamEntry, refusal error,
) error {
	if entry.IdempotencyKey == "" {
		return refusal
	}
	now := policy.Time(time.Now().UnixNano())
	holder, _, err := p.s.holderOfKey(ctx, d, entry.OrderingKey, entry.IdempotencyKey, query.LiveAt(now))
	if err == nil && holder.Until < now {
		return refusal
	}
	return err
}

func partOf(eventType string, payload []byte) stream.Part {
	return stream.Part{Type: eventType, Bytes: uint32(len(payload)), Hash: sha256.Sum256(payload)}
}

// takesWholeEvents reports whether the upgrade to whole events is finished. A request keeps the first answer, so that
// the upgrade cannot come between the entries of a pair.
func (p Publisher) takesWholeEvents(e *envelope) bool {
	if e.wholeEvents == nil {
		e.wholeEvents = new(p.s.upgrader.Available(rules.WholeEvents))
	}
	return *e.wholeEvents
}

// checkVersions refuses a publish that lacks the oldest version in use, or has what is no newer version of its type.
func checkVersions(platform *definitions.Platform, oldest string, newer map[string][]byte) error {
	line := platform.VersionsOf(oldest)
	at := slices.Index(line, oldest)
	for _, older := range line[:max(at, 0)] {
		if !platform.Retired(older) {
			return apierr.Invalid("event_type", "is %q, a newer version of %q, which is not retired; publish that as "+
				"event_type and payload, and the newer versions in versions", oldest, older)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(newer)) {
		if slices.Index(line, name) <= at {
			return apierr.Invalid("versions", "has %q, which is no newer version of the event_type %q in the "+
				"platform's catalog", request.Clipped(name), oldest)
		}
	}
	return nil
}

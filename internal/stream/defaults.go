package stream

import (
	"bytes"
	"time"
)

// A limit that nobody has written removes no entry that a subscription still needs. This file tells such limits from
// written ones.

// BuiltInAge is the retention_max_age of a stream that is created together with its namespace.
const BuiltInAge = 30 * 24 * time.Hour

// AgeSource says who chose the MaxAge of a stream.
type AgeSource string

// The sources. Definitions from before apply version 14 have none.
const (
	AgeBuiltIn AgeSource = "built-in"
	AgeWritten AgeSource = "written"
)

// HasDefaultAge reports whether nobody has written the stream's MaxAge. An older definition does not say so. There,
// BuiltInAge counts as the default in every namespace but "default", which never had that default.
func (s *Stream) HasDefaultAge(namespace string) bool {
	if s.AgeSource == "" {
		return s.MaxAge == BuiltInAge && namespace != "default"
	}
	return s.AgeSource == AgeBuiltIn
}

// These are the entries of the map sealane.v1.Subscription.sources that attribute retention_maxlen to a profile, in
// the protobuf encoding. Their tag is not valid UTF-8, so no text of a user can contain one.
const (
	capOfProfile    = "\xda\x02\x1b\n\x10retention_maxlen\x12\x07profile"
	capOfConfigured = "\xda\x02\x1e\n\x10retention_maxlen\x12\x0aconfigured"
)

// HasDefaultCap reports whether the subscription's Maxlen comes from a profile. Every release has recorded that in
// Options, and nowhere else.
func (s *Subscription) HasDefaultCap() bool {
	return bytes.Contains(s.Options, []byte(capOfProfile)) || bytes.Contains(s.Options, []byte(capOfConfigured))
}

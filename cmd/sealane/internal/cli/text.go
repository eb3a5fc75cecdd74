package cli

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
)

type integer interface {
	~int | ~int32 | ~int64 | ~uint32 | ~uint64
}

// Plural returns the form of a noun that goes with a number.
func Plural[N integer](n N, noun string) string { return english.PluralWord(int(n), noun, "") }

// Count returns a number with its noun: 1 shard, 2 shards.
func Count[N integer](n N, noun string) string { return Number(n) + " " + Plural(n, noun) }

// Size formats a number of bytes roughly: 1.5 MiB, 20 GiB.
func Size[N integer](bytes N) string { return humanize.IBytes(uint64(bytes)) }

func By(actor string) string { return Prefixed(", by ", actor) }

// Prefixed returns prefix followed by s, or "" if s is empty.
func Prefixed(prefix, s string) string {
	if s == "" {
		return ""
	}
	return prefix + s
}

// Time formats a time in UTC to the millisecond, or a dash for nil.
func Time(t *timestamppb.Timestamp) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().UTC().Format("2006-01-02T15:04:05.000Z")
}

// Duration formats a duration, rounded more coarsely the longer it is.
func Duration(d time.Duration) string {
	switch {
	case d >= time.Minute:
		return d.Round(time.Second).String()
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	}
	return d.Round(time.Millisecond).String()
}

func Number[N integer](n N) string { return fmt.Sprint(n) }

// Optional formats a number, or a dash for nil, which means unknown rather than zero.
func Optional[N uint32 | uint64](n *N) string {
	if n == nil {
		return "-"
	}
	return Number(*n)
}

// AtLeast formats a count, and says so if there may be more.
func AtLeast(n uint64, more bool) string {
	if more {
		return "at least " + Number(n)
	}
	return Number(n)
}

func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// Printable makes untrusted text safe to show on a terminal: it replaces control characters, and those that change the
// writing direction, by question marks.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r >= 0x80 && r < 0xa0 || r == 0x2028 || r == 0x2029 ||
			unicode.Is(unicode.Bidi_Control, r) {
			return '?'
		}
		return r
	}, s)
}

// FirstLabel returns label for line 0 of a block, and "" for the other lines.
func FirstLabel(i int, label string) string {
	if i == 0 {
		return label
	}
	return ""
}

// IsUnknown reports whether an enum value comes from a later release. Such a value is printed as its number.
func IsUnknown(value protoreflect.Enum) bool {
	return value.Descriptor().Values().ByNumber(value.Number()) == nil
}

// Verbosity is the value of --verbose. Without it, the output leaves out the engine's own terms.
type Verbosity bool

// Detail formats a text that only --verbose prints.
func (v Verbosity) Detail(format string, args ...any) string {
	if !v {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

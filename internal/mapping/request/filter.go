package request

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// maxChoiceBytes bounds the names and values of a filter's lists together.
const maxChoiceBytes = 16 << 10

// Choices validates and converts the filter conditions that give a list of accepted values for an attribute. Names and
// values are sorted, and repeats dropped.
func (c *Checker) Choices(field string, m map[string]*structpb.ListValue) (all []stream.Choice) {
	if len(m) > record.MaxAttributes {
		c.Fail(field, "has %d entries, the limit is %d", len(m), record.MaxAttributes)
		return nil
	}
	total := 0
	for _, name := range slices.Sorted(maps.Keys(m)) {
		one := stream.Choice{Name: name}
		at := field + "." + Clipped(name)
		before := len(c.Violations)
		if n := len(m[name].GetValues()); n == 0 {
			c.Fail(at, "needs a value")
		} else if n > stream.MaxChoices {
			c.Fail(at, "has %d values, the limit is %d", n, stream.MaxChoices)
		}
		for _, v := range m[name].GetValues() {
			if len(c.Violations) > before {
				break
			}
			if _, isText := v.GetKind().(*structpb.Value_StringValue); !isText {
				c.Fail(at, "must list only strings")
			}
			c.attributes(field, map[string]string{name: v.GetStringValue()})
			one.Values = append(one.Values, v.GetStringValue())
			total += len(v.GetStringValue())
		}
		slices.Sort(one.Values)
		one.Values = slices.Compact(one.Values)
		all = append(all, one)
		total = total + len(name)
	}
	if total > maxChoiceBytes {
		c.Fail(field, "has %d bytes of names and values together, the limit is %d", total, maxChoiceBytes)
	}
	return all
}

// EventTypes checks the event types of a filter.
func (c *Checker) EventTypes(field string, patterns []string) {
	if n := len(patterns); n > stream.MaxEventTypes {
		c.Fail(field, "has %d entries, the limit is %d", n, stream.MaxEventTypes)
		return
	}
	for i, pattern := range patterns {
		if name := strings.TrimSuffix(pattern, ".*"); pattern != "*" && (name == "" || !ValidLabel(name)) {
			c.Fail(fmt.Sprintf("%s[%d]", field, i), "is %q, which is neither a valid name nor a prefix such as order.*",
				Clipped(pattern))
		}
	}
}

package errortext

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

// messageMembers are the members in which JSON APIs describe an error, in lower case and without underscores.
var messageMembers = []string{
	"message", "msg", "detail", "details", "error", "errors", "title", "description", "reason", "code", "field",
	"errormessage", "errordescription", "errorcode",
}

// jsonScope is an open object or array.
type jsonScope struct {
	object  bool
	wanted  bool   // it and its parents describe the error; false in, say, an echo of the request
	byField bool   // it is the object "errors", whose members are named after the invalid fields
	member  string // of an object: the name of the current member
	label   string // the invalid field that its strings are about, with a colon
}

// value returns the scope of the current member or element.
func (s jsonScope) value() jsonScope {
	inner := jsonScope{wanted: s.wanted, label: s.label}
	if !s.object {
		return inner
	}
	name := strings.ReplaceAll(strings.Map(lowerRune, s.member), "_", "")
	inner.byField = name == "errors"
	if s.byField {
		inner.label = s.member + ": "
	} else if !slices.Contains(messageMembers, name) {
		inner.wanted = false
	}
	return inner
}

// jsonMessages returns the strings that describe the error in one line of JSON, which may be cut off. It returns
// nothing for a text that only begins like JSON.
func jsonMessages(text string) (found phraseList) {
	open := []jsonScope{{wanted: true}}
	for text != "" {
		token := text[0]
		text = text[1:]
		scope := &open[len(open)-1]
		switch token {
		case '{', '[':
			inner := scope.value()
			inner.object = token == '{'
			open = append(open, inner)
		case '}', ']':
			open = open[:len(open)-1]
			if len(open) <= 1 && text != "" {
				return nil
			}
		case ',':
			scope.member = ""
		case '"':
			var s string
			s, text = cutJSONString(text)
			if scope.object && scope.member == "" {
				scope.member = s
			} else if v := scope.value(); v.wanted {
				found.add(v.label + s)
			}
		}
	}
	return found
}

// cutJSONString decodes a string from after its opening quote, and returns what follows its closing quote.
func cutJSONString(text string) (value, rest string) {
	var decoded strings.Builder
	for text != "" && text[0] != '"' {
		var units []uint16 // one character may take two escapes
		for len(text) >= len(`\u0000`) && strings.HasPrefix(text, `\u`) {
			unit, err := strconv.ParseUint(text[2:6], 16, 16)
			if err != nil {
				break
			}
			units = append(units, uint16(unit))
			text = text[6:]
		}
		switch {
		case len(units) > 0:
			decoded.WriteString(string(utf16.Decode(units)))
		case text[0] != '\\' || len(text) == 1:
			decoded.WriteByte(text[0])
			text = text[1:]
		case strings.IndexByte("bfnrt", text[1]) >= 0:
			decoded.WriteByte(' ')
			text = text[2:]
		default:
			decoded.WriteByte(text[1])
			text = text[2:]
		}
	}
	return decoded.String(), strings.TrimPrefix(text, `"`)
}

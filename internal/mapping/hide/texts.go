package hide

import (
	"regexp"
	"strings"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/internal/secrecy/redact"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

var (
	// placeholder matches what stands for a hidden value in a response or in a dry run.
	placeholder = regexp.MustCompile(`\(hidden(:[0-9a-f]+|, changed)?\)`)
	webURL      = regexp.MustCompile(`(?i)^https?://`)
	// quotedURL matches a URL in a sentence, without the punctuation after it.
	quotedURL = regexp.MustCompile(`(?i)https?://\S*[^\s:;,.)]`)
)

// withoutPath replaces the path and query of a URL, if it has any.
func withoutPath(text, with string) string {
	origin, rest := conceal.SplitURL(text)
	if rest == "" || rest == "/" {
		return text
	}
	return origin + "/" + with
}

// url keeps the description of a target that is no HTTP URL, such as a broker's topic.
func (s scope) url(text string) string {
	if !webURL.MatchString(text) {
		return text
	}
	// The query has its own fingerprint, because lists show the URL without it.
	address, _, hasQuery := strings.Cut(text, "?")
	shown := withoutPath(address, s.fingerprint(address))
	if hasQuery {
		shown += "?" + s.fingerprint(text)
	}
	return shown
}

// fingerprint returns what stands for a setting. It lets a reader compare the values of one namespace. It must not be
// given a text that a reader can choose, or that reader could check a guess.
func (s scope) fingerprint(text string) string {
	ring, err := s.keys()
	if err != nil {
		return conceal.Hidden
	}
	return "(hidden:" + ring.Fingerprint(s.namespace, text) + ")"
}

// HidesAnswers reports whether a caller may be kept from seeing parts of a receiver's text.
func HidesAnswers(caller *access.Caller) bool { return limitsOf(caller)&(noPayloads|noEditor) != 0 }

// Errors returns the function that hides parts of the errors of a shard's dead letters, or nil if the caller sees all.
// Filters and counts must use it, or their results would reveal those parts.
func (f *Filter) Errors(caller *access.Caller, shard record.Reader) query.ShowError {
	if !HidesAnswers(caller) {
		return nil
	}
	type laneError struct {
		lane record.LaneID
		text string
	}
	s := f.scopeOf(caller)
	known := map[laneError]string{} // most dead letters share a few errors
	return func(id record.LaneID, text string) string {
		key := laneError{id, text}
		if _, ok := known[key]; !ok {
			l, _, err := record.GetLane(shard, id)
			if err != nil {
				return conceal.Hidden
			}
			s.destination = l.Destination
			known[key] = s.answer(text)
		}
		return known[key]
	}
}

// answer redacts a receiver's text again. The sender leaves ordinary words in it, and releases up to 0.13 left the
// whole URL.
func (s scope) answer(text string) string {
	switch {
	case text == "" || s.limits&(noPayloads|noEditor) == 0:
		return text
	case s.limits&noPayloads != 0:
		return conceal.Hidden
	}
	known, err := s.settingsOf(s.namespace, s.destination)
	if err != nil {
		return conceal.Hidden
	}
	cut := len(text) == record.MaxErrorBytes // a dead letter's error may end in the middle of a secret
	return redact.Text(text, len(text), cut, known.patterns)
}

// headerLine hides the value of a request's header if the destination has set it.
func (s scope) headerLine(line string) string {
	name, _, _ := strings.Cut(line, ": ")
	if known, err := s.settingsOf(s.namespace, s.destination); err != nil || known.headers[strings.ToLower(name)] {
		return name + ": " + conceal.Hidden
	}
	return line
}

// HidesActor reports whether a caller is kept from seeing an actor's name, or a part of it.
func HidesActor(caller *access.Caller, name string) bool {
	return caller.IsCustomer() && scope{view: &view{caller: caller}}.actor(name) != name
}

// actor hides an actor of the platform. A portal link acts for the customer, but its name includes that of its maker.
func (s scope) actor(name string) string {
	if link, ok := strings.CutPrefix(name, record.LinkPrefix); ok {
		maker, _, _ := strings.Cut(link, ":")
		return record.LinkPrefix + s.actor(maker) + link[len(maker):]
	}
	if name == "" || s.caller.IsColleague(name) {
		return name
	}
	return conceal.Hidden
}

func (s scope) reason(text string) string {
	if s.foreign {
		return conceal.Hidden
	}
	return text
}

// Signed returns "ACTOR: REASON" as a caller may see it. It is the only way in which a sentence of a response may name
// an actor, and test/layering checks that. A nil caller sees neither.
func Signed(caller *access.Caller, actor, reason string) string {
	if caller == nil || actor == "" {
		return conceal.Hidden
	}
	if caller.IsCustomer() {
		actor = scope{view: &view{caller: caller}}.actor(actor)
	}
	if actor == conceal.Hidden || reason == "" {
		return actor
	}
	return actor + ": " + reason
}

// prose hides the URLs in a sentence, and the actors and reasons in those that operations have stored.
func (s scope) prose(text string) string {
	if s.limits&noEditor != 0 {
		text = quotedURL.ReplaceAllStringFunc(text, func(url string) string { return withoutPath(url, conceal.Hidden) })
	}
	if s.limits&customer == 0 {
		return text
	}
	if id, _, ok := frozen.CutCancelled(text); ok { // the text does not say who has written the reason
		return strings.TrimSuffix(frozen.Cancelled(id, ""), ": ")
	}
	if words, signature, ok := frozen.CutPurged(text); ok {
		actor, reason := frozen.CutSignature(signature)
		return words + Signed(s.caller, actor, reason)
	}
	return text
}

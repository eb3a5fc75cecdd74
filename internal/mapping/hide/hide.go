// Package hide decides what a caller sees of a response. It follows the marks on the fields in the protos, which
// api/proto/sealane/v1/content.proto explains. A text without a mark is hidden from every caller who has any limit.
//
// Start with Filter.Response. marks.go reads the marks, and texts.go hides parts of a text. The package changes nothing
// that is stored. Package portal narrows the responses to a portal link further.
package hide

import (
	"slices"
	"strings"
	"sync"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/secrecy/conceal"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Filter filters the responses of a node.
type Filter struct {
	// Catalog returns the control group's state, which has the URLs and headers that a receiver may have quoted.
	Catalog func() catalog.Reader
	// Keys returns the cluster keys. Without them, hidden values have no fingerprints.
	Keys func() (*secret.Ring, error)
}

func limitsOf(c *access.Caller) (l limits) {
	roles := c.Roles
	if c.Link != nil {
		roles = c.Link.Maker.Roles // the portal shows no actor, and no reason but the link's own
	} else if c.IsCustomer() {
		l |= customer
	}
	if c.HidesPayloads() {
		l |= noPayloads
	}
	if roles&access.Admin == 0 {
		l |= noEditor
	}
	return l
}

// Response returns what a caller may see of a response. It does not change m, of which a service may share parts.
func (f *Filter) Response(caller *access.Caller, m proto.Message) proto.Message {
	l := limitsOf(caller)
	if l == 0 || planOf(m.ProtoReflect().Descriptor()).limits&l == 0 {
		return m
	}
	m = proto.Clone(m)
	f.scopeOf(caller).hideIn(m.ProtoReflect())
	return m
}

// scope is what the messages around a field say about it. It is passed by value, so it ends with its message.
type scope struct {
	*view
	limits                 limits
	namespace, destination string
	foreign                bool // the nearest actor is hidden from the caller
}

func (f *Filter) scopeOf(caller *access.Caller) scope {
	v := &view{Filter: f, caller: caller, keys: sync.OnceValues(f.Keys), settings: map[catalog.Name]*settings{}}
	return scope{view: v, limits: limitsOf(caller), namespace: caller.Namespace}
}

func (s scope) hideIn(m protoreflect.Message) {
	p := planOf(m.Descriptor())
	s.enter(m, p)
	s.prepare(m.Interface())
	for _, f := range p.fields {
		switch {
		case f.limits&s.limits == 0 || !m.Has(f.FieldDescriptor):
		case limitsByContent[f.content]&s.limits != 0:
			s.hideField(m, f)
		default:
			for _, part := range Parts(f, m.Get(f.FieldDescriptor)) {
				s.hideIn(part)
			}
		}
	}
	if s.limits&noPayloads != 0 {
		explainNoPayloads(m.Interface())
	}
}

// enter notes the namespace, the destination and the actor that a message names.
func (s *scope) enter(m protoreflect.Message, p *plan) {
	note := func(name protoreflect.Name, to *string) {
		if f := m.Descriptor().Fields().ByName(name); f != nil && f.Kind() == protoreflect.StringKind && m.Has(f) {
			*to = m.Get(f).String()
		}
	}
	note("namespace", &s.namespace)
	note("destination", &s.destination)
	for _, f := range p.fields {
		if f.content == sealanev1.Content_ACTOR && s.limits&customer != 0 {
			s.foreign = s.actor(m.Get(f.FieldDescriptor).String()) == conceal.Hidden
		}
	}
}

// prepare handles the fields whose content depends on the rest of their message, before their marks are applied.
func (s *scope) prepare(part proto.Message) {
	switch m := part.(type) {
	case *sealanev1.Platform: // its URLs and headers are defaults, which the role platform edits
		if s.caller.Roles&access.Platform != 0 {
			s.limits &^= noEditor
		}
	case *sealanev1.DeadLetterGroup: // for such a caller, the rows were counted by error class
		s.limits &^= noPayloads
	case *sealanev1.DeadLetterFilter:
		if m.Selector != "" && s.limits&noEditor != 0 { // it may have the hash of a stored error
			m.Selector = conceal.Hidden
		}
	case *sealanev1.Resolution:
		if m.GetEvidence().GetDetail() != "" { // its actor has written it, if it has one
			m.Evidence.Detail = s.reason(m.Evidence.Detail)
		}
	case *sealanev1.Evidence:
		if to, ok := m.Details["Location"]; ok && s.limits&noEditor != 0 { // the URL that the destination should have
			m.Details["Location"] = withoutPath(to, conceal.Hidden)
		}
	case *sealanev1.UncertainAttempt:
		if detail := m.GetLedger().GetOutcome().GetEvidence().GetDetail(); s.answer(detail) != detail {
			m.Known = slices.DeleteFunc(m.Known, func(fact string) bool { return strings.Contains(fact, detail) })
		}
	}
}

// explainNoPayloads tells a caller with hide_payloads why a payload is missing, and what kind of error a text was.
func explainNoPayloads(part proto.Message) {
	switch m := part.(type) {
	case *sealanev1.Message:
		m.PayloadHidden = true
	case *sealanev1.Entry:
		m.PayloadHidden = true
	case *sealanev1.DeadLetter:
		m.Error = m.LastErrorClass
	}
}

// hideField rewrites each text of a field, or clears the field if nothing of it may be shown.
func (s scope) hideField(m protoreflect.Message, f markedField) {
	rewrite := s.rewriter(f.content)
	shown := func(v protoreflect.Value) protoreflect.Value { return protoreflect.ValueOfString(rewrite(v.String())) }
	value := m.Get(f.FieldDescriptor)
	isText := f.Kind() == protoreflect.StringKind
	switch {
	case rewrite == nil:
		m.Clear(f.FieldDescriptor)
	case isText && f.IsList():
		for i := range value.List().Len() {
			value.List().Set(i, shown(value.List().Get(i)))
		}
	case isText:
		m.Set(f.FieldDescriptor, shown(value))
	case f.IsMap() && f.MapValue().Kind() == protoreflect.StringKind:
		for key, v := range value.Map().Range {
			value.Map().Set(key, shown(v))
		}
	case f.Message() != nil && f.Message().FullName() == "google.rpc.Status" && !f.IsList():
		status := value.Message().Interface().(*spb.Status) // its details hold only a reason and the names of fields
		status.Message = rewrite(status.Message)
	default:
		m.Clear(f.FieldDescriptor)
	}
}

// rewriter returns the function that hides parts of a content, or nil if the content is left out.
func (s scope) rewriter(content sealanev1.Content_Value) func(string) string {
	switch content {
	case sealanev1.Content_ANSWER:
		return s.answer
	case sealanev1.Content_URL:
		return s.url
	case sealanev1.Content_SETTING:
		return s.fingerprint
	case sealanev1.Content_ACTOR:
		return s.actor
	case sealanev1.Content_REASON:
		return s.reason
	case sealanev1.Content_PROSE:
		return s.prose
	case sealanev1.Content_REQUEST_HEADERS:
		if s.limits&noPayloads == 0 {
			return s.headerLine
		}
	}
	return nil
}

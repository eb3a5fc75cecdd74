package driver

import (
	"encoding/json"
	"fmt"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/model"
)

// notes is what the users have written down, because the model knows things only by their names.
type notes struct {
	keys, backedUpKeys map[model.For]*sealanev1.CreateApiKeyResponse
	secrets            map[string][]string // by customer and target, in the order of their generation
	behaviours         map[string]model.Behaviour
	file               *sealanev1.Destination

	sent     map[string][]obj      // the requests of each event, one for each version
	delayed  map[string][]string   // the IDs under which each version of an event waited for its deliver_at
	eventIDs map[string][2]string  // by event and version
	payloads map[string]payload    // by the ID of an event, or of a delayed publish
	messages map[model.Fact]string // the ID of an event's newest message at a target
	pending  []input               // what the model has not been told yet

	operations atomic.Int64
	used       map[string]bool // the calls and the fields of their requests, if a test asks for them
}

func newNotes() notes {
	return notes{
		keys:       map[model.For]*sealanev1.CreateApiKeyResponse{},
		secrets:    map[string][]string{},
		behaviours: map[string]model.Behaviour{},
		sent:       map[string][]obj{},
		delayed:    map[string][]string{},
		eventIDs:   map[string][2]string{},
		payloads:   map[string]payload{},
		messages:   map[model.Fact]string{},
	}
}

// payload is the body of every event, and tells which it is.
type payload struct {
	Event   string
	Version int
}

func (p payload) bytes() []byte {
	return fmt.Appendf(nil, `{"event": %q, "version": %d}`, p.Event, p.Version)
}

func (p *play) read(body []byte) (read payload) {
	if err := json.Unmarshal(body, &read); err != nil || string(body) != string(read.bytes()) {
		p.fail("nobody has sent the payload %q", body)
	}
	return read
}

// identify notes the ID under which Sealane has named an event, for the model to judge.
func (p *play) identify(of payload, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id != "" {
		ids := p.eventIDs[of.Event]
		ids[of.Version-1] = id
		p.eventIDs[of.Event] = ids
		p.payloads[id] = of
	}
	p.pending = append(p.pending, func(w *model.World) error { return w.Identify(of.Event, of.Version, id) })
}

// noteDelayed keeps the ID under which an event waits for its deliver_at.
func (p *play) noteDelayed(of payload, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delayed[of.Event] = append(p.delayed[of.Event], id)
	p.payloads[id] = of
}

// noteSecret keeps a secret that was generated for a target.
func (p *play) noteSecret(customer, target, secret string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if secret != "" {
		p.secrets[customer+"/"+target] = append(p.secrets[customer+"/"+target], secret)
	}
}

func (p *play) noteUse(method protoreflect.MethodDescriptor, request proto.Message) {
	if p.used == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used[string(method.Name())] = true
	var walk func(protoreflect.Message)
	walk = func(m protoreflect.Message) {
		for field, value := range m.Range {
			p.used[nameOf(field)] = true
			switch {
			case field.Message() == nil, field.IsMap():
			case field.IsList():
				for i := range value.List().Len() {
					walk(value.List().Get(i).Message())
				}
			default:
				walk(value.Message())
			}
		}
	}
	walk(request.ProtoReflect())
}

func nameOf(field protoreflect.FieldDescriptor) string {
	return fmt.Sprint(field.Parent().Name(), ".", field.Name())
}

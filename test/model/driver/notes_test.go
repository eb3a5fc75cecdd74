package driver

import (
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/model"
)

// notes is what the users have written down, because the model knows things only by their names.
type notes struct {
	keys       map[keyOf]*sealanev1.CreateApiKeyResponse
	restoredIn int                 // the number of the last step that was a restore
	spans      [][2]time.Time      // when each step began and ended
	secrets    map[string][]string // by customer and target, in the order of their generation
	behaviours map[string]model.Behaviour
	file       *sealanev1.Destination

	sent     map[string]obj        // the request of each event
	delayed  map[string]string     // the ID of the message under which an event waited for its deliver_at
	eventIDs map[string]string     // by event
	events   map[string]string     // by the ID of an event, or of a delayed publish
	messages map[model.Fact]string // the ID of an event's newest message at a target
	pending  []input               // what the model has not been told yet

	operations atomic.Int64
	used       map[string]bool // the calls and the fields of their requests, if a test asks for them
}

// keyOf names an API key by its role and the number of its owner, since a restore can bring back a name's former owner.
type keyOf struct {
	owner int
	by    model.Caller
}

func (p *play) key(customer string, by model.Caller) *sealanev1.CreateApiKeyResponse {
	return p.keys[keyOf{p.world().Customers[customer].Owner, by}]
}

func newNotes() notes {
	return notes{
		keys:       map[keyOf]*sealanev1.CreateApiKeyResponse{},
		secrets:    map[string][]string{},
		behaviours: map[string]model.Behaviour{},
		sent:       map[string]obj{},
		delayed:    map[string]string{},
		eventIDs:   map[string]string{},
		events:     map[string]string{},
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

// readAll reads a payload and its newer versions, and returns the newest.
func (p *play) readAll(body []byte, versions map[string][]byte) payload {
	oldest := p.read(body)
	if len(versions) == 0 {
		return oldest
	}
	newer := payload{oldest.Event, 2}
	if oldest.Version != 1 || len(versions) > 1 || p.read(versions[typeIn(2, model.InvoicePaid)]) != newer {
		p.fail("nobody has sent %q with the versions %q", body, versions)
	}
	return newer
}

// identify notes the ID under which Sealane has named an event, for the model to judge.
func (p *play) identify(event, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.eventIDs[event] = id
	p.events[id] = event
	p.pending = append(p.pending, func(w *model.World) error { return w.Identify(event, id) })
}

// noteDelayed keeps the ID under which an event waits for its deliver_at.
func (p *play) noteDelayed(event, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delayed[event] = id
	p.events[id] = event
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

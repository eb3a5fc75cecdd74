package driver

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/sealane/sealane/test/model"
)

const day = 24 * time.Hour

// kinds has the names of targets. There are few names, so that steps meet.
var kinds = map[string]model.Kind{
	"billing": model.Endpoint, "crm": model.Endpoint, "mail": model.Destination,
	"workers": model.Group, "projection": model.Reader,
}

// workersHost is where the workers of all groups and readers run.
const workersHost = "office"

// shortGrace is a grace whose end the driver waits for. The nodes do not run for long enough to end any other.
const shortGrace = 2 * time.Second

// values has what a field may be, by its name, or by the names of its step and itself. A repeated value is likelier, and
// nil is the zero value. No sum of waits is near a limit, so that the seconds which the steps take decide nothing.
var values = map[string][]any{
	"By":       {nil, nil, nil, nil, nil, nil, model.ByAdmin, model.ByOperator, model.ByReader, model.ByLink, model.ByLink},
	"Customer": {"acme", "acme", "acme", "acme", "acme", "bolt", model.Own},
	"Target":   {"billing", "billing", "billing", "crm", "mail", "mail", "workers", "workers", "projection"},
	"Host":     {"a", "a", "b"},
	"Becomes": {
		nil, nil, nil, nil, model.Failing, model.Failing, model.Failing,
		model.Refusing, model.Refusing, model.Gone, model.Throttling, model.Hanging,
		model.Hanging, picky, model.Away,
	},
	"Pause.By":      {nil, nil, model.ByOperator, model.ByLink, model.ByLink},
	"Receiver.Host": {"a", "a", "a", "b", workersHost, workersHost},

	"Type":         {model.InvoicePaid, model.InvoicePaid, model.PriceChanged},
	"User":         {"ann", pickedUser},
	"OrderingKey":  {nil, nil, "k1", "k1", "k2"},
	"Delay":        {nil, nil, nil, nil, 45 * time.Minute, 2 * day},
	"Expiry":       {nil, nil, nil, nil, nil, 20 * time.Minute, 6 * day},
	"Since":        {nil, nil, 10 * time.Minute, 3 * day},
	"Until":        {nil, nil, nil, 10 * time.Minute},
	"Changed":      {nil, nil, "payload", "event_type", "attributes", "deliver_at"},
	"Types":        {nil, "invoice.*", model.InvoicePaid, model.PriceChanged},
	"Version":      {1, 2, 2},
	"Default":      {nil, 2},
	"Attempts":     {1, 2},
	"Lifetime":     {30 * time.Minute, 10 * day},
	"OnUnknown":    {model.Hold, model.Retry},
	"Backlog":      {1, 2},
	"DisableAfter": {time.Second},
	"KeepMessages": {2 * day, 40 * day},
	"KeepPayloads": {30 * time.Minute},
	"KeepFailures": {2 * day},
	"Verdict":      {model.WasDelivered, model.WasNotDelivered, model.RetryAnyway, model.GiveUp},

	"Partitions":       {nil, nil, nil, 3},
	"Key":              {model.ByAdmin, model.ByOperator},
	"Destinations":     {1, 2},
	"Age":              {3 * time.Hour, 10 * day},
	"To":               {shortGrace, 20 * day},
	"Node":             {nil, 1, 2},
	"Work":             {"transfer_leadership", "snapshot", "add_shards", "rotate_keys"},
	"Reschedule.Delay": {nil, 45 * time.Minute, 2 * day},
	"ChangeRow.Delay":  {nil, 45 * time.Minute, 2 * day},
	"For": {
		7 * time.Second, 13 * time.Minute, 67 * time.Minute, 67 * time.Minute, 29*time.Hour + 7*time.Minute,
		4*day + 7*time.Minute, 8*day + 7*time.Minute, 32*day + 7*time.Minute,
	},
}

func (a *author) nextEvent() string { return fmt.Sprint("e", a.events+1) }

func pick[T any](a *author, from []T) T { return from[a.IntN(len(from))] }

// draw returns a step with random fields, most of which name something that exists.
func (a *author) draw(kind model.Step) model.Step {
	_, applies := kind.(model.Apply)
	var customer *model.Customer
	var target string
	step := edited(kind, func(name string, value reflect.Value) {
		choices := values[reflect.TypeOf(kind).Name()+"."+name]
		if choices == nil {
			choices = values[name]
		}
		written, isSetting := a.settings[name]
		switch {
		case applies && isSetting && name != "Host" && (!written || a.IntN(3) == 0):
		case value.Kind() == reflect.Bool:
			value.SetBool(applies && isSetting || a.IntN(2) == 0)
		case name == "Kind":
			value.Set(reflect.ValueOf(kinds[target]))
		case name == "Mistake":
			if len(a.world.Undone) > 0 && a.IntN(3) > 0 {
				value.SetString(pick(a, a.world.Undone).Kind)
			}
		case name == "Event", name == "KeyOf":
			value.SetString(a.event(kind, name, customer))
		default:
			if choice := pick(a, choices); choice != nil {
				value.Set(reflect.ValueOf(choice))
			}
		}
		switch name {
		case "Customer":
			if _, signsUp := kind.(model.SignUp); !signsUp && len(a.world.Customers) > 0 && a.IntN(8) > 0 {
				for a.world.Customers[value.String()] == nil {
					value.SetString(pick(a, choices).(string))
				}
			}
			customer = a.world.Customers[value.String()]
		case "Target":
			if !applies && customer != nil && len(customer.Targets) > 0 && a.IntN(8) > 0 {
				value.SetString(pick(a, slices.Sorted(maps.Keys(customer.Targets))))
			}
			target = value.String()
		}
	})
	return a.fit(step)
}

// event returns a new name for a step that makes an event, and otherwise that of an earlier event.
func (a *author) event(kind model.Step, name string, c *model.Customer) string {
	makes := slices.Contains([]string{"publish", "submit", "insert"}, kindOf(kind))
	switch {
	case makes && name == "Event":
		return a.nextEvent()
	case kindOf(kind) == "change row" && len(a.world.Rows) > 0:
		return pick(a, a.world.Rows).Event
	case c == nil || len(c.Events) == 0 || makes && a.IntN(10) > 0:
		return ""
	}
	return pick(a, c.Events).Name
}

// fit clears the fields that make no sense together.
func (a *author) fit(step model.Step) model.Step {
	switch s := step.(type) {
	case model.Apply:
		switch s.Kind {
		case model.Endpoint:
			s.AtEnd = false
		case model.Destination:
			s.AtEnd = false
			s.Filter = model.Filter{}
			s.Version = 0
		case model.Group:
			s.Host = workersHost
			s.Settings = model.Settings{
				Policy: s.Policy, Filter: s.Filter, Export: s.Export, KeepMessages: s.KeepMessages, KeepFailures: s.KeepFailures,
				Version: s.Version,
			}
		case model.Reader:
			s.Settings = model.Settings{Host: workersHost, Filter: s.Filter}
		}
		return s
	case model.Receiver:
		forWorkers := s.Becomes != model.Gone && s.Becomes != model.Throttling
		switch {
		case s.Host == workersHost && !forWorkers:
			s.Becomes = model.Away
		case s.Host != workersHost && s.Becomes == model.Away:
			s.Becomes = model.Failing
		}
		return s
	case model.Publish:
		s.BothVersions = s.BothVersions && a.world.Platform.HasVersions
		s.NewerAlone = s.NewerAlone && a.world.Platform.HasVersions && (a.world.Platform.Retired || a.IntN(4) == 0)
		return s
	case model.Insert:
		if a.IntN(3) > 0 || !kinds[s.Target].Webhook() {
			s.Target = ""
		}
		return s
	case model.Restore:
		return model.Restore{Archive: a.world.Archived && a.IntN(4) > 0}
	case model.ChangeRow:
		if s.Cancel {
			s.Delay = 0
		}
		return s
	case model.Erase:
		if a.IntN(2) == 0 {
			s.Event = ""
		} else {
			s.User = ""
		}
		return s
	case model.Cancel, model.Reschedule:
		return edited(s, a.sometimesClear("Target"))
	case model.CancelAll, model.Withdraw, model.ReplayAll, model.Purge:
		return edited(s, a.sometimesClear("Type"))
	}
	return step
}

func (a *author) sometimesClear(field string) func(string, reflect.Value) {
	return func(name string, value reflect.Value) {
		if name == field && a.IntN(2) == 0 {
			value.SetZero()
		}
	}
}

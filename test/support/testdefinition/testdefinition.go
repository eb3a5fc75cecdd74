// Package testdefinition draws random valid definitions of destinations, in the JSON of the REST API.
package testdefinition

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/mapping/sealing"
)

// Streams are the streams that the definitions read and write. They must exist.
var Streams = []string{"events", "out"}

// Catalog has the fields of a platform's definition with the versions of event types that the definitions choose.
const Catalog = `"event_types": [{"name": "a"}, {"name": "a.v2", "replaces": "a"},
	{"name": "b"}, {"name": "b.v2", "replaces": "b"}]`

// Defaults are endpoint_defaults that suit every definition.
var Defaults = []string{
	`{}`,
	`{"retention": "172800s", "follow_newest": false, "labels": {"tier": "1"}, "lane": {"rate_per_second": 50},
		"retry": {"schedule": ["5s", "60s"], "max_attempts": 20}, "subscribe": {"opt_in": ["a.v2"]},
		"http": {"method": "PUT", "timeout": "5s", "headers": {"X-From": "acme"},
			"signing": {"hmac": {"header": "X-Mac", "algorithm": "sha512"}}}}`,
	`{"retry": {"initial_backoff": "0s"}, "circuit": {"on_server_errors": false, "disable_after": "0s"},
		"uncertainty": {"when_exhausted": "hold"}, "http": {"webhook_id": "generation"}}`,
}

// Shape is what two definitions of one destination have in common.
type Shape struct {
	Kind     string
	Endpoint bool
}

// Shapes has every kind of destination, and an endpoint of each kind that takes the profile customer.
var Shapes = []Shape{
	{"http", false}, {"http", true}, {"sqs", false}, {"sqs", true},
	{"kafka", false}, {"nats", false}, {"redis", false}, {"grpc", false}, {"stream", false},
}

const secret = `{"env": "SEALANE_SECRET_A"}`

// A definition has one of the alternatives of each choice. Many of them spell out a default.
var (
	policies = [][]string{
		{``, `"retry": {"initial_backoff": "0s"}`, `"retry": {"initial_backoff": "2s"}`, `"retry": {"multiplier": 2}`,
			`"retry": {"schedule": ["1s", "9s"]}`, `"retry": {"preset": "standard"}`},
		{``, ``, `"retry": {"max_attempts": 12}`, `"retry": {"max_attempts": 4}`},
		{``, ``, `"retry": {"lifetime": "259200s"}`, `"retry": {"max_backoff": "600s", "jitter": "full"}`},
		{``, ``, `"uncertainty": {"on_uncertain": "hold"}`,
			`"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true}`,
			`"uncertainty": {"on_uncertain": "retry", "receiver_dedup_window": "100s", "max_retries": 2}`},
		{``, `"lane": {"rate_per_second": 50}`, `"lane": {"rate_per_minute": 6, "max_in_flight": 32}`},
		{``, `"circuit": {"open_for": "1200s"}`, `"circuit": {"on_server_errors": false, "disable_after": "0s"}`,
			`"circuit": {"on_server_errors": true, "disable_after": "432000s"}`},
		{``, `"dead_letter": {"retention": "2592000s"}`, `"dead_letter": {"export": {"stream": "out"}}`},
		{``, `"retention": "604800s"`, `"retention": "172800s", "payload_retention": "60s"`},
		{``, `"follow_newest": true`, `"follow_newest": false`},
		{``, `"description": "a"`, `"labels": {"tier": "1", "team.name": "a"}`},
	}
	subscriptions = [][]string{
		{`"subscribe": {"stream": "events"}`},
		{``, `"subscribe": {"event_types": ["a"]}`, `"subscribe": {"event_types": ["b.v2", "a"]}`},
		{``, ``, `"subscribe": {"opt_in": ["a"]}`, `"subscribe": {"opt_in": ["a.v2"]}`},
	}
	signing = []string{``, `"signing": {"standard_webhooks": {"secret": ` + secret + `}}`}
	timeout = []string{``, `"timeout": "15s"`, `"timeout": "5s"`}
	targets = map[string][][]string{
		"http": {
			{`"url": "https://HOST/a"`, `"url": "https://HOST/b"`}, timeout, signing,
			{``, `"method": "post"`, `"method": "PUT"`},
			{``, `"webhook_id": "generation"`, `"webhook_id": "event"`},
			{``, `"headers": {"x-from": "me"}`, `"secret_headers": {"X-Token": ` + secret + `}`},
			{``, ``, `"status_rules": {"400": "retry"}`, `"status_verdicts": "receiver"`},
			{``, ``, `"signing": {"hmac": {"header": "X-Own", "algorithm": "SHA-256", "secret": ` + secret + `}}`},
		},
		"sqs": {
			{`"queue_url": "https://HOST/123456789012/q", "region": "eu-west-1"`}, timeout, signing,
			{`"access_key_id": "AKIAEXAMPLE", "secret_access_key": ` + secret},
			{``, `"webhook_id": "generation"`, `"encoding": "BASE64"`},
		},
		"kafka": {
			{`"brokers": ["HOST"], "topic": "a"`, `"brokers": ["HOST"], "topic": "b"`}, timeout,
			{``, `"tls": {}`, `"tls": {}, "sasl": {"mechanism": "plain", "username": "u", "password": ` + secret + `}`},
		},
		"nats":  {{`"url": "nats://HOST", "subject": "s", "stream": "S"`}, timeout, {``, `"token": ` + secret}},
		"redis": {{`"url": "redis://HOST", "stream": "s"`}, timeout, {``, `"receipt_ttl": "900s"`}},
		"grpc": {
			{`"address": "HOST", "method": "/a.B/C"`}, timeout,
			{``, `"status": {"method": "/a.B/D"}`, `"max_request_bytes": 1000`},
		},
		"stream": {{`"name": "out"`}},
	}
)

// Definition is a JSON object.
type Definition map[string]any

// Draw returns a definition of the shape. A target outside the cluster is at the address host.
func (s Shape) Draw(r *rand.Rand, host string) Definition {
	d := Definition{}
	draw := func(choices [][]string, before, after string) {
		for _, alternatives := range choices {
			text := before + strings.ReplaceAll(alternatives[r.IntN(len(alternatives))], "HOST", host) + after
			var part map[string]any
			if err := json.Unmarshal([]byte(text), &part); err != nil {
				panic(err)
			}
			merge(d, part)
		}
	}
	draw(targets[s.Kind], `{"`+s.Kind+`": {`, `}}`)
	draw(policies, `{`, `}`)
	if s.Endpoint {
		draw(subscriptions, `{`, `}`)
	}
	return d
}

func merge(into, part map[string]any) {
	for name, value := range part {
		if object, both := into[name].(map[string]any); both {
			merge(object, value.(map[string]any))
		} else {
			into[name] = value
		}
	}
}

func (d Definition) String() string {
	text, _ := json.Marshal(d) // it was decoded from JSON
	return string(text)
}

// PatchTo returns the JSON merge patch that has only the differences from d to next.
func (d Definition) PatchTo(next Definition) Definition {
	patch := Definition{}
	for name := range d {
		if next[name] == nil {
			patch[name] = nil
		}
	}
	for name, value := range next {
		was, wasObject := d[name].(map[string]any)
		switch {
		case reflect.DeepEqual(d[name], value):
		case wasObject:
			patch[name] = Definition(was).PatchTo(value.(map[string]any))
		default:
			patch[name] = value
		}
	}
	return patch
}

// Comparable returns a destination without its name and history, and without the signing secrets, which a change keeps.
func Comparable(d *sealanev1.Destination) *sealanev1.Destination {
	d = proto.CloneOf(d)
	d.Name = ""
	d.Version = 0
	d.CreatedAt = nil
	d.FirstAppliedAt = nil
	for field, ref := range sealing.References(d) {
		if strings.Contains(field, ".signing.") {
			ref.Source = nil
			d.SetByProfile = slices.DeleteFunc(d.SetByProfile, func(f string) bool { return f == field })
		}
	}
	return d
}

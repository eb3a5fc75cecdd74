package input

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	gateway "github.com/grpc-ecosystem/grpc-gateway/v2/runtime"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

type format func(text string, m proto.Message) error

func fromJSON(text string, m proto.Message) error { return JSON(strings.NewReader(text), m) }

func fromYAML(text string, m proto.Message) error {
	doc, err := Document(strings.NewReader(text), 10_000)
	if err != nil {
		return err
	}
	return Message(doc, m, func(protoreflect.FieldDescriptor) bool { return false })
}

func fromQuery(text string, m proto.Message) error {
	values, _ := url.ParseQuery(text)
	if bad := Query(values, m, func([]string) bool { return false }); bad != nil {
		return bad
	}
	return nil
}

// as reads messages of a type, and shows them as protobuf's JSON without quotes and spaces.
func as(read format, kind proto.Message) func(string) (string, error) {
	return func(text string) (string, error) {
		m := kind.ProtoReflect().New().Interface()
		err := read(text, m)
		return strings.NewReplacer(" ", "", `"`, "").Replace(protojson.MarshalOptions{}.Format(m)), err
	}
}

func TestFilesAndBodiesAgree(t *testing.T) {
	for _, read := range []format{fromJSON, fromYAML} {
		const days = `{"Idempotency-Window": "2d"}`
		expect(t, as(read, &sealanev1.Destination{}), map[string]string{
			"{idempotencyWindow:172800s}":               days + "|\ufeff" + days + "|\t" + days + "|" + inUTF16(days),
			"{name:😀/}":                                 `{"name": "\ud83d\ude00\/"}`,
			"{lane:{maxPendingBytes:2048}}":             `{"lane": {"maxPendingBytes": "2KiB"}}`,
			"{uncertainty:{whenExhausted:dead_letter}}": `{"uncertainty": {"WHEN_EXHAUSTED": "Dead-Letter"}}`,
			"{http:{headers:{X_a:1.50},method:PUT}}":    `{"http": {"headers": {"X_a": 1.50}, "method": "put"}}`,
			"{kafka:{tls:{}}}":                          `{"kafka": {"tls": true}}`,
			"{kafka:{}}":                                `{"kafka": {"tls": false}}`,
			"{http:{},retry:{}}":                        `{"http": {"headers": []}, "labels": [ ], "retry": []}`,
			"!labels":                                   `{"labels": ["a"]}|{"labels": [[]]}`,

			`!retry.multiplier is "2.5", want a whole number from 1 to 10`:        `{"retry": {"multiplier": 2.5}}`,
			`!retry.schedule[1] is "45", want a duration with a unit, like "45s"`: `{"retry": {"schedule": ["1s", 45]}}`,

			"!stands twice":  `{"dead_letter": {}, "deadLetter": {}}|{"http": {"headers": {"a": "", "a": ""}}}`,
			"!excludes http": `{"http": {}, "kafka": {}}`,
			"!1000 entries":  `{"kafka": {"brokers": [` + strings.Repeat(`"",`, MaxEntries) + `""]}}`,
		})
		expect(t, as(read, &sealanev1.Subscription{}), map[string]string{
			"{type:event_store,start:2020-02-03T00:00:00Z}":   `{"type": "EventStore", "start": "2020-02-03"}`,
			"{blockingTimeoutMs:2000,retryDelaySeconds:0.25}": `{"blocking_timeout_ms": "2s", "retry_delay_seconds": "250ms"}`,
			"{enableDlq:false}": `{"enable_dlq": "No"}`,
		})
		err := read(`{"http": {"secret_headers": {"a": "hunter2"}}}`, &sealanev1.Destination{})
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("a secret in place of its reference: %v", err)
		}
	}
}

func TestJSONEscapes(t *testing.T) {
	expect(t, as(fromJSON, &sealanev1.Destination{}), map[string]string{
		"{name:é,description:a/b}":    `{"n\u0061me": "\u00E9", "description": "a\/b"}`,
		"!name has an invalid escape": `{"name": "\q"}|{"name": "\u12"}|{"name": "\ud83d"}|{"name": "\ude00\ud83d"}`,
	})
}

func TestYAML(t *testing.T) {
	expect(t, as(fromYAML, &sealanev1.Destination{}), map[string]string{
		"{retry:{maxAttempts:3,multiplier:4}}":    "retry: {<<: [&a {max_attempts: 9, multiplier: 4}, {multiplier: 5}, *a], max_attempts: 3}",
		"{retry:{schedule:[5s,5s]}}":              "retry:\n  schedule: 5s, 5s|retry: {schedule: [&a 5s, *a]}",
		"{name:no}":                               "name: no\nretry: ~",
		"!contains itself":                        "a: &a [*a]|a: &a {<<: *a}",
		"!must name a mapping":                    "<<: 1",
		"!line 2: mapping values are not allowed": "name:\u00a0a\nretention: 1h",
		"!line 2: found character that cannot":    "retry:\n\tmultiplier: 2",
		"!line 1 has a no-break space":            "name:\u00a0a\nretention: 1h",
		"!line 2 is indented with a tab":          "retry:\n\tmultiplier: 2",
		"!line 1 is a Markdown fence":             "```yaml\nname: a\n```",
		"!line 1 has a comment of another":        "// billing\n{\"name\": \"a\"}",
		"!scalar that begins in line 1":           "name: 'a\nretention: 1h",
		"!invalid trailing UTF-8 octet":           "name: caf\xe9 x",
	})
}

func TestQuery(t *testing.T) {
	expect(t, as(fromQuery, &sealanev1.ListMessagesRequest{}), map[string]string{
		"{state:SCHEDULED}":                    "state=scheduled|State=1",
		"{acceptedAfter:2031-05-06T00:00:00Z}": "accepted-after=2031-05-06|acceptedAfter=2031-05-06T02:00:00+02:00",
		"{positions:[0:1,1:1],wait:60s}":       "positions=0:1&positions=1:1&wait=1+min",
		"!stands twice":                        "page_size=1&pageSize=2|state=1&state=2",
		"!is not known":                        "stat=1|state.x=1",
		"!want SCHEDULED or":                   "state=99|state=gone",
	})
}

func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func attributes(n int) string {
	pairs := make([]string, n)
	for i := range pairs {
		pairs[i] = fmt.Sprintf(`"%d":""`, i)
	}
	return `{"attributes":{` + strings.Join(pairs, ",") + "}},"
}

func TestItemsAreCountedBeforeTheyAreBuilt(t *testing.T) {
	bomb := "a0: &a0 x\n"
	for i := range 12 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 9))
	}
	const batch = `{"messages":[`
	for _, c := range []struct {
		read       format
		text, want string
		mebibytes  int
	}{
		{fromJSON, batch + strings.Repeat("{},", 8<<20), "messages has more than 1000 entries", 1},
		{fromJSON, batch + attributes(100_000), "messages[0].attributes has more than 1000 entries", 1},
		{fromJSON, batch + strings.Repeat(attributes(1000), 1000), "more than 150000 entries", 48},
		{fromJSON, batch + strings.Repeat("[", 4<<20), "want an object", 1},
		{fromJSON, batch + strings.Repeat(" ", 4<<20), "ends early", 1},
		{fromJSON, batch + `{"submit_by":` + strings.Repeat("1", 4<<20), "unexpected text", 1},
		{fromYAML, "[" + strings.Repeat("a,", 500_000) + "]", "more than 10000 keys", 8},
		{fromYAML, strings.Repeat("-\n", 500_000), "more than 10000 keys", 8},
		{fromYAML, bomb, "aliases expand", 1},
		{fromYAML, "[&a " + strings.Repeat("x", 100_000) + strings.Repeat(",*a", 1000) + "]", "aliases expand", 4},
	} {
		var err error
		cost := allocated(func() { err = c.read(c.text, &sealanev1.SubmitBatchRequest{}) })
		if err == nil || !strings.Contains(err.Error(), c.want) || cost > c.mebibytes<<20 {
			t.Errorf("%.40q: %v after %d bytes; want %q within %d MiB", c.text, err, cost, c.want, c.mebibytes)
		}
	}
	expect(t, as(fromJSON, &descriptorpb.DescriptorProto{}), map[string]string{"!levels deep": strings.Repeat(`{"nested_type":[`, 99)})
}

func batchOf(t testing.TB, items, size, pairs int) (*sealanev1.SubmitBatchRequest, string) {
	batch, many := &sealanev1.SubmitBatchRequest{}, map[string]string{}
	for i := range pairs {
		many[fmt.Sprint(i)] = "v"
	}
	for i := range items {
		batch.Messages = append(batch.Messages, &sealanev1.SubmitRequest{
			Destination: "billing", IdempotencyKey: fmt.Sprint(i), Payload: bytes.Repeat([]byte{byte(i)}, size),
			Attributes: many, Headers: many,
		})
	}
	body, err := protojson.Marshal(batch)
	if err != nil {
		t.Fatal(err)
	}
	return batch, string(body)
}

func TestLargestBatches(t *testing.T) {
	for _, c := range []struct{ items, size, pairs, mebibytes int }{
		{1000, 16 << 10, 0, 18}, {16, 1 << 20, 0, 20}, {1, 16 << 20, 0, 64}, {1000, 0, 64, 40},
	} {
		want, body := batchOf(t, c.items, c.size, c.pairs)
		var got sealanev1.SubmitBatchRequest
		var err error
		cost := allocated(func() { err = fromJSON(body, &got) })
		if same := proto.Equal(&got, want); err != nil || !same || cost > c.mebibytes<<20 {
			t.Errorf("%+v: %v, equal %t, %d bytes allocated", c, err, same, cost)
		}
	}
}

func BenchmarkJSON(b *testing.B) {
	for _, shape := range [][2]int{{1, 1 << 10}, {1000, 100}, {16, 1 << 20}} {
		_, body := batchOf(b, shape[0], shape[1], 0)
		for name, read := range map[string]format{"input": fromJSON, "protojson": fromProtoJSON} {
			b.Run(fmt.Sprintf("%dx%d/%s", shape[0], shape[1], name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := read(body, &sealanev1.SubmitBatchRequest{}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func fromProtoJSON(text string, m proto.Message) error { return protojson.Unmarshal([]byte(text), m) }

// Only JSON is accepted, and what protojson accepts keeps its meaning.
func FuzzJSON(f *testing.F) {
	f.Add(`{"retention":"315576000000s","retry":{"jitter":7,"maxAttempts":1.000,"multiplier":"2e0","schedule":["-.5s"]},"http":null}`)
	f.Add(`{"messages":[{"payload":"-_8","deliver_at":"2031-05-06T00:00:00.5+01:00","attributes":{"\u00e9\\":"\"\n"}},{"payload":"AA=="}]}`)
	f.Add(`{"tick_interval":"-Infinity","retry_delay_seconds":1e-3,"enable_dlq":false,"event_types":[]}`)
	f.Add(`{"name":"a",}`)
	f.Fuzz(func(t *testing.T, text string) {
		text = text[:min(len(text), maxValueBytes)]
		plain, _ := Text(strings.NewReader(strings.TrimLeft(text, " \t\r\n")), MaxFileBytes)
		for _, got := range []proto.Message{&sealanev1.Destination{}, &sealanev1.SubmitBatchRequest{}, &sealanev1.Subscription{}} {
			want := proto.Clone(got)
			err := fromJSON(text, got)
			if err == nil && !json.Valid(plain) {
				t.Fatal("accepted what is not JSON")
			}
			if json.Valid(plain) && fromProtoJSON(text, want) == nil && (err != nil || !proto.Equal(got, respelled(want))) {
				t.Fatalf("%v, %v; want %v", got, err, want)
			}
		}
	})
}

func respelled(message proto.Message) proto.Message {
	m := message.ProtoReflect()
	for fd, v := range m.Range {
		switch v := v.Interface().(type) {
		case string:
			m.Set(fd, protoreflect.ValueOfString(canonical(fd, v)))
		case protoreflect.Message:
			respelled(v.Interface())
		}
	}
	return message
}

// The smallest buffer puts quotes and escapes on its boundaries.
func FuzzJSONString(f *testing.F) {
	f.Add(strings.Repeat(`a"\`, 40) + strings.Repeat(`\`, 40) + "\"<é😀\x00")
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "?")
		quoted, _ := json.Marshal(text)
		s := scanner{r: bufio.NewReaderSize(bytes.NewReader(bytes.Repeat(quoted, 2)), 16)}
		for range 2 {
			if got, _, err := s.single(); err != nil || string(got) != text {
				t.Fatalf("%q, %v", got, err)
			}
		}
	})
}

// Where the gateway's own parser accepts the spelling of a query, both agree, with three exceptions. Sealane refuses an empty
// idempotency key and a number that names no value of its enum, and it may refuse a whole number with a point or an exponent.
func FuzzQuery(f *testing.F) {
	f.Add(byte(1), "2")
	f.Add(byte(2), "2031-05-06T00:00:00Z")
	f.Add(byte(7), "010")
	f.Add(byte(4), "1")
	f.Add(byte(4), "10")
	f.Add(byte(4), "1.0")
	names := fieldNames((&sealanev1.ListMessagesRequest{}).ProtoReflect().Descriptor(), nil)
	for field := range names {
		f.Add(byte(field), "")
	}
	f.Fuzz(func(t *testing.T, field byte, text string) {
		var got, want sealanev1.ListMessagesRequest
		name := names[int(field)%len(names)]
		values := url.Values{name: {text[:min(len(text), maxValueBytes)]}}
		err := fromQuery(values.Encode(), &got)
		if text == "" && values.Has("idempotency_key") {
			if err == nil {
				t.Fatal("an empty key was accepted")
			}
			return
		}
		if _, errNumber := strconv.ParseFloat(text, 64); err != nil && errNumber == nil && strings.ContainsAny(text, ".eE") {
			return
		}
		fd := got.ProtoReflect().Descriptor().Fields().ByTextName(name)
		n, errNumber := strconv.ParseInt(text, 10, 32)
		if errNumber == nil && fd != nil && fd.Enum() != nil && fd.Enum().Values().ByNumber(protoreflect.EnumNumber(n)) == nil {
			if err == nil {
				t.Fatalf("%v was accepted", &got)
			}
			return
		}
		if gateway.PopulateQueryParameters(&want, values, &utilities.DoubleArray{}) == nil && (err != nil || !proto.Equal(&got, &want)) {
			t.Fatalf("%v, %v; want %v", &got, err, &want)
		}
	})
}

func FuzzYAML(f *testing.F) {
	f.Add("retry: &r {<<: {multiplier: 2}, schedule: '1s,2d'}\nhttp: {headers: *r}\n")
	f.Fuzz(func(t *testing.T, text string) {
		var first, second sealanev1.Destination
		if fromYAML(text, &first) != nil {
			return
		}
		if err := fromYAML(protojson.Format(&first), &second); err != nil || !proto.Equal(&first, &second) {
			t.Fatalf("%v reads back as %v, %v", &first, &second, err)
		}
	})
}

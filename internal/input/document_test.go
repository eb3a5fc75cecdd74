package input

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func exampleOf(read format, text string) (string, error) {
	var m sealanev1.CatalogEventType
	err := read(`{"example": `+text+"\n}", &m)
	return m.Example, err
}

func TestDocumentsKeepOrderAndDigits(t *testing.T) {
	for _, read := range []format{fromJSON, fromYAML} {
		const want = `{"z":12345678901234567891,"a":[1.50,null,true,"<é>",{},[]]}`
		got, err := exampleOf(read, `{"z": 12345678901234567891, "a": [1.50, null, true, "<\u00e9>", {}, []]}`)
		if got != want || err != nil {
			t.Errorf("got %s (%v), want %s", got, err, want)
		}
		if _, err := exampleOf(read, strings.Repeat("[", 200)+strings.Repeat("]", 200)); err == nil {
			t.Error("200 levels are accepted")
		}
	}
	const want = `{"day":"2030-01-02","zip":"01067","on":true,"none":null,"7":"0x1F"}`
	if got, err := exampleOf(fromYAML, "{day: 2030-01-02, zip: 01067, on: True, none: ~, 7: 0x1F}"); got != want || err != nil {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

// Whatever is accepted becomes JSON, and what was JSON keeps its meaning.
func FuzzDocument(f *testing.F) {
	f.Add(`{"a": [1e3, -0.5, "\ud83d\ude00"], "": {}}`)
	f.Add(`&x {a: .inf, b: [!!int "x", !!bool maybe]}, schema: *x`)
	f.Fuzz(func(t *testing.T, text string) {
		text = "[" + text + "]"
		if got, err := exampleOf(fromYAML, text); err == nil && !json.Valid([]byte(got)) {
			t.Fatalf("YAML gave %q", got)
		}
		got, err := exampleOf(fromJSON, text)
		if err != nil {
			return
		}
		var have, want any
		if !json.Valid([]byte(got)) || json.Unmarshal([]byte(text), &want) == nil && (json.Unmarshal([]byte(got), &have) != nil || !reflect.DeepEqual(have, want)) {
			t.Fatalf("JSON gave %q", got)
		}
	})
}

package definitions

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestWebhookSettingsInFiles(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/webhooks.md")
	must(t, err)
	_, example, _ := strings.Cut(string(manual), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	const inJSON = `{"name":"a","retry_span":"5s","http":{"version":1.1,"status_rules":{"404":"dead_letter"}}}`
	for _, text := range []string{example, inJSON} {
		list, err := readDestinations("file", strings.NewReader(text))
		must(t, err)
		d := list[0]
		if h := d.GetHttp(); h.GetVersion() != "1.1" || h.GetStatusRules()["404"] != sealanev1.StatusRule_dead_letter || d.RetrySpan != nil {
			t.Errorf("read %v", d)
		}
		var printed bytes.Buffer
		must(t, writeDestination(&printed, d))
		if again, err := readDestinations("printed", &printed); err != nil || !proto.Equal(again[0], d) {
			t.Errorf("read again: %v, %v", again, err)
		}
	}
	_, err = readDestinations("file", strings.NewReader("name: a\nhttp: {status_rules: {404: drop}}"))
	if err == nil || !strings.Contains(err.Error(), `line 2: http.status_rules.404 is "drop", want delivered or`) {
		t.Errorf("an unknown word: %v", err)
	}
}

func TestOtherSpellingsInFiles(t *testing.T) {
	want := &sealanev1.Destination{Name: "a", Namespace: "b", Adapter: &sealanev1.Destination_Http{
		Http: &sealanev1.HttpTarget{Url: "/\U0001F600\"", OmitResponseBody: true},
	}}
	for _, text := range []string{
		protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Format(want),
		`{"name":"a","namespace":"b","http":{"url":"\/\ud83d\ude00\"","omit_response_body":true}}`,
		"name: a\nnamespace: b\nhttp: {url: '/\U0001F600\"', omit_response_body: True}",
	} {
		if got, err := readDestinations("file", strings.NewReader(text)); err != nil || !proto.Equal(got[0], want) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

package node

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestLookupByKeyAndWebhookID(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 4)
		c.until(t.Context(), "n1", "three voters", replicated(3))
		s := newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...)
		const key = "invoice/7 & more"
		later := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
		submit := func(destination, key, order string) string {
			return rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination":"`+destination+`","idempotency_key":"`+key+
				`","ordering_key":"`+order+`","deliver_at":"`+later+`"}`).MessageId
		}
		s.put("streams/sink", `{}`)
		for _, name := range []string{"a", "b"} {
			s.put("destinations/"+name, `{"stream":{"name":"sink"},"lane":{"spread":2}}`)
			submit(name, "another", "")
		}
		plain, ordered, other := submit("a", key, ""), submit("a", key, "customer"), submit("b", key, "")
		for filter, want := range map[string][]string{"&destination=a": {plain, ordered}, "": {plain, ordered, other}} {
			var got []string
			for token, more := "", true; more; more = token != "" {
				page := rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?consistency=linearizable&page_size=1&idempotency_key="+
					url.QueryEscape(key)+filter+"&page_token="+token, "")
				for _, m := range page.Messages {
					if got = append(got, m.Id); m.IdempotencyKey != key {
						t.Errorf("a row shows the key %q", m.IdempotencyKey)
					}
				}
				token = page.NextPageToken
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				t.Errorf("%q: got %v, want %v", filter, got, want)
			}
		}
		for _, query := range []string{"idempotency_key=", "idempotencyKey", "destination=a&idempotency_key="} {
			s.refused("GET messages?"+query, "", "INVALID_REQUEST", "is empty")
		}
		s.refused("GET messages?idempotency_key="+strings.Repeat("k", 2000), "", "INVALID_REQUEST", "idempotency_key")

		for _, quoted := range []string{plain + "-1", strings.Replace(plain, "msg_", "exp_", 1) + "-1"} {
			if m := rest(s, &sealanev1.GetMessageResponse{}, "GET messages/"+quoted+"?consistency=linearizable", ""); m.Message.Id != plain {
				t.Errorf("%s led to %s", quoted, m.Message.Id)
			}
		}
		rest(s, &sealanev1.CancelResponse{}, "POST messages/"+other+"-1:cancel", "{}")
		s.operate(`"purge":{"message_ids":["` + other + `-1"]}`)
		left := rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?consistency=linearizable&destination=b&idempotency_key="+url.QueryEscape(key), "")
		if len(left.Messages) != 0 {
			t.Errorf("after the purge: %v", left.Messages)
		}
	})
}

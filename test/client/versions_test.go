package client_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	. "github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
)

// The node's limit holds for each version, so the limit on a request must allow their sum.
func TestVersionsMayFillTheHardLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a node")
	}
	half := make([]byte, 8<<20)
	node := realnode.New(t, "--shards=1", fmt.Sprint("--max-payload-bytes=", len(half)))
	node.Start()
	api := "http://" + node.HTTP + "/v1/"
	realnode.HTTP(t, http.MethodPut, api+"platform", `{"event_types": [{"name": "v1"}, {"name": "v2", "replaces": "v1"}]}`)
	realnode.HTTP(t, http.MethodPut, api+"streams/s", `{"partitions": 1}`)
	c := node.Dial(Options{})

	e := Entry{Stream: "s", EventType: "v1", Payload: half, Versions: map[string][]byte{"v2": half}}
	_, err := c.Publish(t.Context(), e)
	must(t, err)
	_, err = c.PublishBatch(t.Context(), []Entry{e, e})
	must(t, err)
	body := fmt.Sprintf(`{"stream": "s", "event_type": "v1", "payload": %q, "versions": {"v2": %[1]q}}`,
		base64.StdEncoding.EncodeToString(half))
	realnode.HTTP(t, http.MethodPost, api+"entries", body)
	realnode.HTTP(t, http.MethodPost, api+"entries:batch", `{"entries": [`+body+`]}`)

	last, err := c.Streams().GetEntry(t.Context(), &sealanev1.GetEntryRequest{Name: "s", EntryId: "0-5"})
	must(t, err)
	if got := len(last.GetEntry().GetVersionPayloads()["v2"]); got != len(half) {
		t.Errorf("the fifth entry has a version of %d bytes, want %d", got, len(half))
	}
}

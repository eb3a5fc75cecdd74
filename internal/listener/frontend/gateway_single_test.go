package frontend

import (
	"bytes"
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testcheck"
)

func TestMarshalAcceptedAgreesWithTheCodec(t *testing.T) {
	for _, response := range []proto.Message{
		&sealanev1.SubmitResponse{MessageId: "msg_1", Generation: 1, Position: "1:2"},
		&sealanev1.PublishResponse{EntryId: "0-1", EventId: "evt_1", Position: "1:2", Deduplicated: true},
		&sealanev1.PublishResponse{MessageId: "msg_1", Position: "1:2"},
	} {
		got, err := marshalAccepted(response)
		testcheck.NoError(t, err)
		spaced, err := marshalJSON.Marshal(response)
		testcheck.NoError(t, err)
		var want bytes.Buffer
		testcheck.NoError(t, json.Compact(&want, spaced))
		if !bytes.Equal(got, want.Bytes()) {
			t.Errorf("got %s, want %s", got, &want)
		}
	}
}

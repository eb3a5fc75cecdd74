package kafka

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/internal/delivery/session"
)

func FuzzEncode(f *testing.F) {
	f.Add([]byte{}, "", uint8(0))
	f.Add(make([]byte, 200), "key", uint8(70))
	f.Fuzz(func(t *testing.T, payload []byte, key string, more uint8) {
		a := &session.Attempt{MessageID: "m", Generation: 2, Payload: payload, OrderingKey: key}
		raw := &kmsg.FetchResponseTopicPartition{RecordBatches: encode(slices.Repeat([]*session.Attempt{a}, int(more)+1))}
		page, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, raw, &pageDecompressor{}, nil)
		if page.Err != nil || len(page.Records) != int(more)+1 {
			t.Fatalf("%d records, %v", len(page.Records), page.Err)
		}
		if r := page.Records[more]; !bytes.Equal(r.Value, payload) || string(r.Key) != key || header(r, endpoint.IDHeader) != "m-2" {
			t.Errorf("read back as %+v", r)
		}
	})
}

func FuzzMetadata(f *testing.F) {
	valid := kmsg.MetadataResponse{
		Version: 12, Brokers: []kmsg.MetadataResponseBroker{{Host: "a", Port: 1}},
		Topics: []kmsg.MetadataResponseTopic{{Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: 1}, {}}}},
	}
	f.Add(valid.AppendTo(make([]byte, 5)))
	f.Fuzz(func(t *testing.T, frame []byte) {
		resp, err := decode(&kmsg.MetadataRequest{Version: 12}, 0, frame)
		if err != nil {
			return
		}
		l, err := layoutOf("t", resp.(*kmsg.MetadataResponse))
		if err == nil && (len(l.partitions) == 0 || slices.ContainsFunc(l.partitions, func(p leadership) bool { return p.address == "" })) {
			t.Errorf("accepted %+v", l)
		}
	})
}

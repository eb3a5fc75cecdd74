package brokers

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

const motoPython = "moto-5.2.7"

// boto runs a command of testdata/sqs.py.
func boto[T any](t *testing.T, arguments ...string) (out T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), programs.Find(t, motoPython), append([]string{"testdata/sqs.py"}, arguments...)...)
	cmd.Env = append(realnode.Environment(), "AWS_EC2_METADATA_DISABLED=true")
	check(json.Unmarshal([]byte(realnode.Run(t, cmd)), &out))
	return out
}

// queued is a message as boto3 reads it.
type queued struct {
	MessageID         string `json:"MessageId"`
	Body              string
	Attributes        map[string]string
	MessageAttributes map[string]struct{ StringValue string }
}

type motoQueue struct {
	*broker
	server, url string
}

func sqsAt(queueURL string) *broker {
	const fields = `queue_url: %q region: "eu-west-1" access_key_id: "AKIA1" secret_access_key { env: "SEALANE_SECRET_RIGHT" }`
	return &broker{kind: "sqs", marker: "AmazonSQS.SendMessage", fields: fmt.Sprintf(fields, queueURL)}
}

func startMoto(t *testing.T, name string) *motoQueue {
	address := realnode.FreeAddress(t)
	host, port, _ := net.SplitHostPort(address)
	realnode.StartServer(t, address, exec.Command(programs.Find(t, motoPython), "-m", "moto.server", "-H", host, "-p", port))
	q := &motoQueue{server: "http://" + address}
	q.url = boto[string](t, "create", q.server, name)
	q.broker = sqsAt(q.url)
	return q
}

func (q *motoQueue) drain(t *testing.T) []queued { return boto[[]queued](t, "drain", q.server, q.url) }

func TestSQSMessagesAndExports(t *testing.T) {
	t.Parallel()
	q, n := startMoto(t, "orders"), startNode(t, nil)
	n.apply("d", q.broker, "", "")
	m := client.Message{Destination: "d", Payload: []byte(strings.Repeat("<é>\r\n\"😀\" ", 20_000)), Attributes: map[string]string{}}
	for i := range 20 {
		m.Attributes[fmt.Sprintf("a%02d", i)] = "north <east>"
	}
	id := must(n.Submit(t.Context(), m)).MessageID
	n.wantDelivered("d", 1)
	got := q.drain(t)[0]
	evidence := n.generation(id).GetAttempts()[0].GetOutcome().GetEvidence()
	if got.Body != string(m.Payload) || got.MessageID != evidence.GetDetails()["MessageId"] || len(got.MessageAttributes) != 10 ||
		got.MessageAttributes["webhook-id"].StringValue != id || !strings.Contains(got.MessageAttributes["sealane-attributes"].StringValue, "a19") {
		t.Errorf("the queue has %s with %v, and the evidence is %v", got.MessageID, got.MessageAttributes, evidence)
	}

	binary := client.Message{Destination: "d", Payload: []byte{1, 2, 255}}
	id = must(n.Submit(t.Context(), binary)).MessageID
	if n.drained("d").GetKept().GetDeadLettered() != 1 || n.generation(id).GetLastErrorClass() != "SQS_INVALID_CHARACTER" {
		t.Errorf("the binary message: %v", n.generation(id))
	}
	n.apply("encoded", q.broker, `encoding: "base64"`, "")
	binary.Destination = "encoded"
	must(n.Submit(t.Context(), binary))
	n.wantDelivered("encoded", 1)
	if got := q.drain(t)[0]; got.Body != base64.StdEncoding.EncodeToString(binary.Payload) {
		t.Errorf("in base64: %v", got)
	}

	n.webhook("refuses", http.StatusBadRequest, `dead_letter { export { destination: "d" } }`)
	id = n.submit("refuses")
	testwait.Until(t, "the export", func() bool {
		all := q.drain(t)
		return len(all) == 1 && json.Valid([]byte(all[0].Body)) && strings.Contains(all[0].Body, id)
	})

	n.apply("missing", sqsAt(q.url+"-gone"), "", "")
	n.submit("missing")
	n.stopped("missing", "SQS_QUEUE_MISSING")
}

// TestSQSKillAudit sends to a FIFO queue with the default policies while responses are lost and the node is killed.
func TestSQSKillAudit(t *testing.T) {
	t.Parallel()
	q := startMoto(t, "orders.fifo")
	k := startKillAudit(t, q.broker)
	lossy := func(seen int64) fault { return map[int64]fault{7: dropResponse, 23: dropRequest}[seen%40] }
	submit := func(count int) {
		k.submitNumbered(count, func(number int) client.Message {
			return client.Message{Payload: fmt.Append(nil, number), OrderingKey: fmt.Sprint("key ", number%8)}
		})
	}
	for range 2 {
		k.proxy.script(lossy)
		submit(testscale.Pick(60, 400))
		k.drained("d")
		before := k.proxy.muted.Load()
		k.proxy.always(mute)
		submit(16)
		testwait.Until(t, "a response is lost", func() bool { return k.proxy.muted.Load() > before })
		k.process.Kill()
		k.proxy.script(lossy)
		k.start()
	}
	k.wantDelivered("d", uint64(len(k.submitted)))

	evidence := audit.Record{Submitted: k.submitted, Broker: true, Derived: &audit.Derived{}}
	last, repeated := map[string]int{}, 0
	for _, m := range q.drain(t) {
		var number int
		must(fmt.Sscan(m.Body, &number))
		group := m.Attributes["MessageGroupId"]
		if before, has := last[group]; has && number != before+8 {
			t.Errorf("%d follows %d in its group", number, before)
		}
		last[group] = number
		// A message does not say which attempt has sent it, so it counts for the attempt that SQS confirmed.
		attempts := k.generation(k.submitted[number].MessageID).GetAttempts()
		confirmed := attempts[len(attempts)-1]
		place := map[string]string{"MessageId": m.MessageID, "SequenceNumber": m.Attributes["SequenceNumber"]}
		if len(attempts) > 1 { // moto answers a duplicate with the IDs of a message that it does not store
			repeated++
			place = confirmed.GetOutcome().GetEvidence().GetDetails()
		}
		evidence.Requests = append(evidence.Requests, audit.Request{
			ID: m.Attributes["MessageDeduplicationId"], Attempt: confirmed.GetNumber(),
			Payload: sha256.Sum256([]byte(m.Body)), Took: true, Place: place,
		})
	}
	if report := must(audit.Run(t.Context(), evidence, k.Query())); report.Failed() || len(last) != 8 || repeated == 0 {
		t.Errorf("%d groups and %d repeated messages; the audit:\n%s", len(last), repeated, report)
	}

	replay := &sealanev1.Replay{MessageIds: []string{k.submitted[0].MessageID}, AllowDuplicate: true}
	must(k.Control().CreateOperation(t.Context(), &sealanev1.CreateOperationRequest{
		OperationId: "again", Reason: "r", Parameters: &sealanev1.CreateOperationRequest_Replay{Replay: replay},
	}))
	testwait.Until(t, "the queue takes a replay", func() bool { return len(q.drain(t)) == 1 })
}

func TestSQSSignatureEqualsBotocores(t *testing.T) {
	t.Parallel()
	r, n := deliverytest.NewReceiver(t, deliverytest.Answer("500 No")), startNode(t, nil)
	server := strings.TrimSuffix(r.URL(), "/hook")
	n.apply("d", sqsAt(server+"/123456789012/orders"), "", "")
	must(n.Submit(t.Context(), client.Message{Destination: "d", Payload: []byte(`{"name": "Zoë"}`)}))
	testwait.Until(t, "a request", func() bool { return len(r.Requests()) > 0 })
	sent := r.Requests()[0]
	want := boto[string](t, "sign", server, password, sent.Header.Get("X-Amz-Date"), string(sent.Body))
	if got := sent.Header.Get("Authorization"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

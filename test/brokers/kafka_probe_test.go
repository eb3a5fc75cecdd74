package brokers

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sealane/sealane/internal/delivery"
	tokafka "github.com/sealane/sealane/internal/delivery/kafka"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// unsent returns an attempt that was not written, but whose ledger has an UNKNOWN outcome of the given class.
func (s sender) unsent(id, class string) *attempt {
	a := s.admit(id, 1)
	a.conn.Release()
	a.outcome.Evidence.ErrorClass = class
	return a
}

const deposed = "NOT_LEADER_OR_FOLLOWER"

// wantDoubt checks that a probe neither finds the record nor calls it absent, for the given reason.
func (a *attempt) wantDoubt(reason string) {
	a.Helper()
	if f := a.probe(); f.Answer != policy.ProbeOther || !strings.Contains(f.Detail, reason) {
		a.Errorf("the probe says %+v, want %s", f, reason)
	}
}

func TestKafkaShowsNoLimitation(t *testing.T) {
	t.Parallel()
	newSender(t, sharedKafkaTopic(t, false).open(loopback())).wantLimitations()
}

func TestKafkaProbesShareOneReading(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	k := oneKafkaBroker(t).newTopic(t, clientListener, topicShape{replicas: [][]int32{{0}}})
	p := newProxy(t, k.broker)
	s := newSender(t, k.open(p.network()))
	stored := 0
	store := func(id string) *attempt {
		a := s.admit(id, 1)
		a.Payload = make([]byte, 50<<10)
		stored += len(a.Payload)
		return a.want("KA1")
	}
	var lost, all []*attempt
	for i := range 200 {
		lost = append(lost, s.unsent(fmt.Sprint("lost", i), "CONNECTION_LOST"))
		all = append(all, lost[i], store(fmt.Sprint("stored", i)))
	}
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, a := range all {
		if found := a.probe().Answer == policy.ProbeFound; found != strings.HasPrefix(a.MessageID, "stored") {
			t.Errorf("%s is found: %v", a.MessageID, found)
		}
	}

	// One of the lost requests arrives after all, in the middle of further traffic.
	for i := range 200 {
		if store(fmt.Sprint("later", i)); i == 100 {
			store("lost7")
		}
	}
	for _, a := range lost {
		if found := a.probe().Answer == policy.ProbeFound; found != (a.MessageID == "lost7") {
			t.Errorf("%s is found: %v", a.MessageID, found)
		}
	}
	t.Logf("600 probes read %d bytes of a partition with %d", p.read.Load(), stored)
	if p.read.Load() > int64(stored)*3/2 {
		t.Error("the partition was read more than about once")
	}
}

// TestKafkaAbsenceWaitsForTheFollowers gives a follower a record that the leader lacks, as a deposed leader has until it
// truncates. TestKafkaSituations has the same on real brokers.
func TestKafkaAbsenceWaitsForTheFollowers(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t)
	k.delete()
	k.shape.replicas = [][]int32{{0, 1, 2}}
	k.create()
	var diverged atomic.Bool
	k.reportLogEnd(1, func() bool { return diverged.Load() && k.CurrentNode() == 0 })
	s := newSender(t, k.open(loopback()))
	first, second := s.unsent("first", deposed), s.unsent("second", deposed)
	check(k.MoveTopicPartition(k.spec.Topic, 0, 1))
	diverged.Store(true)
	first.wantDoubt("broker 0 may still have it")
	second.wantDoubt("broker 0 may still have it")

	diverged.Store(false)
	first.wantFinding(policy.ProbeAbsent, "")

	// A record that was committed later is proof, whatever the follower has.
	diverged.Store(true)
	s.admit("later", 1).want("KA1")
	second.wantFinding(policy.ProbeAbsent, "")
}

func TestKafkaLogThatShrankProvesNothing(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t)
	k.delete()
	k.shape.replicas = [][]int32{{0}}
	k.create()
	var shrunk atomic.Bool
	k.reportLogEnd(1, shrunk.Load)
	s := newSender(t, k.open(loopback()))
	unknown := s.unsent("unknown", deposed)
	for _, id := range []string{"a", "b", "c"} {
		s.admit(id, 1).want("KA1")
	}
	shrunk.Store(true)
	unknown.wantDoubt("has lost records")
}

// Before Kafka 2.8 a topic has no ID, so the pages that were read from a deleted topic seem to be of its successor.
func TestKafkaPagesOfADeletedTopicProveNothing(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t, kafkaProtocols()["2.2"].versions, kfake.NumBrokers(1))
	k.delete()
	k.shape.replicas = [][]int32{{0}}
	k.create()
	s := newSender(t, k.open(loopback()))
	stored := s.admit("stored", 1)
	s.admit("old", 1).want("KA1").wantFinding(policy.ProbeFound, "")

	k.delete()
	k.create()
	stored.want("KA1").outcome.Evidence.ErrorClass = deposed
	stored.wantFinding(policy.ProbeFound, "")
}

// reportLogEnd makes the stand-in give an offset as the end of its log while a condition holds.
func (k kafkaStandIn) reportLogEnd(offset int64, while func() bool) {
	k.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{
			Topic: k.spec.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset}},
		}}
		// A consumer's request is for the high watermark. Only this replica ID asks for the end of the log.
		const anyReplica = -2
		return resp, nil, r.(*kmsg.ListOffsetsRequest).ReplicaID == anyReplica && while()
	})
}

// throttleNext makes the stand-in answer the next request of one kind as a broker does whose quota is exceeded. It
// stores nothing.
func (k kafkaStandIn) throttleNext(key kmsg.Key, pause time.Duration) {
	k.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind()
		resp.(kmsg.SetThrottleResponse).SetThrottle(int32(pause.Milliseconds()))
		if produce, ok := r.(*kmsg.ProduceRequest); ok {
			topic := produce.Topics[0]
			resp.(*kmsg.ProduceResponse).Topics = []kmsg.ProduceResponseTopic{{
				Topic: topic.Topic, TopicID: topic.TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{Partition: topic.Partitions[0].Partition, BaseOffset: -1}},
			}}
		}
		return resp, nil, true
	})
}

func TestKafkaThrottledSendingPausesTheLane(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t)
	s := newSender(t, k.open(loopback()))
	k.throttleNext(kmsg.Produce, 50*time.Millisecond)
	s.admit("m", 1).want("KA1")
	stored := s.admit("m", 1).want("KA1") // a short pause is waited out

	k.throttleNext(kmsg.Produce, 5*time.Minute)
	s.admit("m", 1).want("KA1")
	o := s.admit("m", 1).want("KA11 NOT_PUBLISHED LANE_THROTTLED").outcome
	if o.RetryAfter < 3*time.Minute || o.RetryAfter > 5*time.Minute || o.Evidence.Statement != delivery.StatementBefore {
		t.Errorf("the outcome is %+v", o)
	}
	stored.wantFinding(policy.ProbeFound, "") // probes go on
}

func TestKafkaThrottledReadingPausesOnlyProbes(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t)
	s := newSender(t, k.open(loopback()))
	a := s.admit("m", 1).want("KA1")
	k.throttleNext(kmsg.Fetch, 5*time.Minute)
	for range 2 { // the second probe would find the record if it asked
		if f := a.probeOnce(); f.Answer != policy.ProbeUnanswered || f.ErrorClass != "THROTTLED" {
			t.Errorf("the probe says %+v", f)
		}
	}
	s.admit("m", 2).want("KA1")
}

func TestKafkaGapProvesNothing(t *testing.T) {
	t.Parallel()
	k := oneKafkaBroker(t).newTopic(t, clientListener, topicShape{
		replicas: [][]int32{{0}},
		settings: map[string]string{"cleanup.policy": "compact,delete", "segment.ms": "50", "min.cleanable.dirty.ratio": "0"},
	})
	s := newSender(t, k.open(loopback()))
	send := func(id, key string) *attempt {
		a := s.admit(id, 1)
		a.OrderingKey = key
		a.want("KA1").outcome.Evidence.ErrorClass = deposed
		return a
	}
	// The probes get a target of their own, which has no page from before the removal.
	probed := func(a *attempt) *attempt {
		a.sender = newSender(t, tokafka.Open(loopback(), k.spec))
		return a
	}
	overwritten, kept := send("overwritten", "key"), send("kept", "other")
	testwait.Until(t, "the first record is compacted away", func() bool {
		check(k.admin.ProduceSync(t.Context(), &kgo.Record{Topic: k.spec.Topic, Key: []byte("key"), Value: []byte("new")}).FirstErr())
		return len(k.records()) == 1
	})
	probed(overwritten).wantDoubt("compaction")
	probed(kept).wantFinding(policy.ProbeFound, "")
	k.deleteRecords()
	probed(kept).wantDoubt("retention")
}

func TestKafkaRecordsOfOtherProducersAreNoGap(t *testing.T) {
	t.Parallel()
	k := oneKafkaBroker(t).newTopic(t, clientListener, topicShape{replicas: [][]int32{{0}}})
	options := []kgo.Opt{kgo.TransactionalID(k.spec.Topic), kgo.ProducerBatchCompression(kgo.ZstdCompression())}
	other := must(kgo.NewClient(append(options, k.options...)...))
	defer other.Close()
	transact := func(end kgo.TransactionEndTry) {
		check(other.BeginTransaction())
		check(other.ProduceSync(t.Context(), &kgo.Record{Topic: k.spec.Topic, Value: make([]byte, 300<<10)}).FirstErr())
		check(other.EndTransaction(t.Context(), end))
	}
	s := newSender(t, k.open(loopback()))
	absent, present := s.unsent("absent", deposed), s.admit("present", 1)
	transact(kgo.TryAbort)
	transact(kgo.TryCommit)
	present.want("KA1")
	transact(kgo.TryAbort)
	present.wantFinding(policy.ProbeFound, "")
	testwait.Until(t, "the proof of absence", func() bool { return absent.probe().Answer == policy.ProbeAbsent })
}

func TestKafkaUnknownPartitionIsSettledByAProbe(t *testing.T) {
	t.Parallel()
	k := startKafkaStandIn(t)
	k.failNext(kerr.UnknownTopicOrPartition.Code)
	newSender(t, k.open(loopback())).admit("m", 1).want("KA7 UNKNOWN").wantFinding(policy.ProbeAbsent, "")
}

package brokers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	tokafka "github.com/sealane/sealane/internal/delivery/kafka"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	topicPrefix = "sealane-test-"
	kafkaLogin  = `sasl { mechanism: "SCRAM-SHA-512" username: "sender" password { %s } }`
)

// topicShape says how a topic is created.
type topicShape struct {
	replicas [][]int32 // the brokers of each partition; the first is the preferred leader
	settings map[string]string
}

var onBroker0 = [][]int32{{0}, {0}, {0}}

// kafkaTopic is a topic of one test, in Apache Kafka or in the stand-in.
type kafkaTopic struct {
	*broker
	t       testing.TB
	spec    tokafka.Spec
	shape   topicShape
	options []kgo.Opt // of a client that may do anything
	admin   *kgo.Client
}

// sharedKafkaTopic creates a topic on the single broker of Apache Kafka.
func sharedKafkaTopic(t testing.TB, secure bool) *kafkaTopic {
	listener := clientListener
	if secure {
		listener = secureListener
	}
	return oneKafkaBroker(t).newTopic(t, listener, topicShape{replicas: onBroker0})
}

// newTopic creates a topic, which Sealane reaches through the given listener.
func (c *kafkaCluster) newTopic(t testing.TB, listener string, shape topicShape) *kafkaTopic {
	spec := tokafka.Spec{
		Brokers: c.addresses(listener), Mechanism: tokafka.ScramSHA512, Username: username, Password: secret(password),
	}
	k := newKafkaTopic(t, spec, c.addresses(adminListener), shape)
	if listener != secureListener { // there the tests choose the credentials
		k.fields += fmt.Sprintf(kafkaLogin, `env: "SEALANE_SECRET_RIGHT"`)
	}
	return k
}

func newKafkaTopic(t testing.TB, spec tokafka.Spec, adminSeeds []string, shape topicShape) *kafkaTopic {
	spec.Topic = topicPrefix + rand.Text()
	spec.Timeout = time.Minute
	settings := map[string]string{"max.message.bytes": strconv.Itoa(sizeLimit)}
	maps.Copy(settings, shape.settings)
	shape.settings = settings
	k := &kafkaTopic{t: t, spec: spec, shape: shape}
	k.options = []kgo.Opt{
		kgo.SeedBrokers(adminSeeds...), kgo.DisableClientMetrics(), kgo.MetadataMinAge(50 * time.Millisecond),
	}
	k.admin = must(kgo.NewClient(k.options...))
	k.create()
	t.Cleanup(func() {
		k.delete()
		k.admin.Close()
	})
	fields := fmt.Sprintf("topic: %q ", spec.Topic)
	for _, address := range spec.Brokers {
		fields += fmt.Sprintf("brokers: %q ", address)
	}
	k.broker = &broker{
		kind: "kafka", fields: fields, login: kafkaLogin,
		open:     func(n *endpoint.Network) delivery.Target { return tokafka.Open(n, k.spec) },
		records:  k.consume,
		refuse:   func() { k.limitMessages(64) },
		recreate: func() { k.delete(); k.create() },
	}
	return k
}

// do repeats a request until it succeeds, because a change takes a moment to reach all brokers.
func (k *kafkaTopic) do(what string, request func(context.Context) (code int16, err error)) {
	k.t.Helper()
	testwait.NoError(k.t, what, func() error {
		code, err := request(context.Background())
		return errors.Join(err, kerr.ErrorForCode(code))
	})
}

func (k *kafkaTopic) create() {
	topic := kmsg.CreateTopicsRequestTopic{Topic: k.spec.Topic, NumPartitions: -1, ReplicationFactor: -1}
	for p, brokers := range k.shape.replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: brokers})
	}
	for name, value := range k.shape.settings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	var id [16]byte
	k.do("the topic is created", func(ctx context.Context) (int16, error) {
		created := must(req.RequestWith(ctx, k.admin)).Topics[0]
		id = created.TopicID
		return created.ErrorCode, nil
	})
	testwait.Until(k.t, "the topic has leaders", func() bool {
		k.admin.PurgeTopicsFromClient(k.spec.Topic)
		_, err := k.offsets(committedEnd)
		return err == nil && (id == [16]byte{} || k.describe().TopicID == id)
	})
}

func (k *kafkaTopic) delete() {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames = []string{k.spec.Topic}
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &k.spec.Topic}}
	must(req.RequestWith(context.Background(), k.admin))
}

// limitMessages creates the topic again, with a lower limit for the size of a batch.
func (k *kafkaTopic) limitMessages(bytes int) {
	k.delete()
	k.shape.settings["max.message.bytes"] = strconv.Itoa(bytes)
	k.create()
}

func (k *kafkaTopic) describe() kmsg.MetadataResponseTopic {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &k.spec.Topic}}}
	topic := must(req.RequestWith(context.Background(), k.admin)).Topics[0]
	slices.SortFunc(topic.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) })
	return topic
}

// The timestamps with which ListOffsets asks for the ends of a log.
const (
	committedEnd = -1
	firstOffset  = -2
)

// offsets returns one offset for each partition.
func (k *kafkaTopic) offsets(which int64) (map[int32]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: k.spec.Topic}}
	for p := range int32(len(k.shape.replicas)) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: which})
	}
	resp, err := req.RequestWith(context.Background(), k.admin)
	if err != nil {
		return nil, err
	}
	offsets := map[int32]int64{}
	for _, p := range resp.Topics[0].Partitions {
		offsets[p.Partition] = p.Offset
		err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
	}
	return offsets, err
}

func (k *kafkaTopic) awaitOffsets(which int64) (offsets map[int32]int64) {
	testwait.NoError(k.t, "the partitions' offsets", func() (err error) {
		offsets, err = k.offsets(which)
		return err
	})
	return offsets
}

// consume returns the committed records that Sealane has sent, in their order within each partition.
func (k *kafkaTopic) consume() (out []record) {
	starts, ends := k.awaitOffsets(firstOffset), k.awaitOffsets(committedEnd)
	maps.DeleteFunc(ends, func(p int32, end int64) bool { return end == starts[p] })
	options := []kgo.Opt{kgo.ConsumeTopics(k.spec.Topic), kgo.DisableFetchSessions(), kgo.KeepControlRecords()}
	consumer := must(kgo.NewClient(append(options, k.options...)...))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	for len(ends) > 0 {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset >= ends[r.Partition]-1 {
				delete(ends, r.Partition)
			}
			headers := map[string]string{"sealane-ordering-key": string(r.Key)}
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			if headers[endpoint.IDHeader] != "" {
				where := map[string]string{"partition": fmt.Sprint(r.Partition), "offset": fmt.Sprint(r.Offset)}
				out = append(out, record{r.Value, headers, where})
			}
		}
	}
	return out
}

// set changes a setting of the topic.
func (k *kafkaTopic) set(name, value string) {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: k.spec.Topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	k.do("the setting changes", func(ctx context.Context) (int16, error) {
		return must(req.RequestWith(ctx, k.admin)).Resources[0].ErrorCode, nil
	})
}

// assign moves a partition to these brokers, and waits until the first of them leads it.
func (k *kafkaTopic) assign(partition int32, brokers ...int32) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic:      k.spec.Topic,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: brokers}},
	}}
	k.do("the partition is assigned", func(ctx context.Context) (int16, error) {
		return must(req.RequestWith(ctx, k.admin)).Topics[0].Partitions[0].ErrorCode, nil
	})
	k.shape.replicas = slices.Clone(k.shape.replicas)
	k.shape.replicas[partition] = brokers
	k.elect(preferredElection, partition, brokers[0])
}

const (
	preferredElection = 0
	uncleanElection   = 1
)

// elect asks for elections until the given broker leads a partition.
func (k *kafkaTopic) elect(kind int8, partition, leader int32) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType = kind
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: k.spec.Topic, Partitions: []int32{partition}}}
	testwait.Until(k.t, fmt.Sprintf("broker %d leads partition %d", leader, partition), func() bool {
		_, err := req.RequestWith(context.Background(), k.admin)
		return err == nil && k.describe().Partitions[partition].Leader == leader
	})
}

// awaitInSync waits until every partition has this many in-sync replicas.
func (k *kafkaTopic) awaitInSync(count int) {
	testwait.Until(k.t, fmt.Sprint(count, " replicas are in sync"), func() bool {
		topic := k.describe()
		other := func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) != count }
		return len(topic.Partitions) > 0 && !slices.ContainsFunc(topic.Partitions, other)
	})
}

// awaitAppended waits until a broker's copy of partition 0 has this many records, committed or not.
func (k *kafkaTopic) awaitAppended(broker int, count int64) {
	const anyReplica = -2
	req := &kmsg.ListOffsetsRequest{ReplicaID: anyReplica, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      k.spec.Topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}},
	}}}
	testwait.Until(k.t, fmt.Sprintf("broker %d has %d records", broker, count), func() bool {
		resp, err := req.RequestWith(context.Background(), k.admin.Broker(broker))
		return err == nil && resp.Topics[0].Partitions[0].Offset == count
	})
}

func (k *kafkaTopic) addPartition(brokers ...int32) {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{
		Topic: k.spec.Topic, Count: int32(len(k.shape.replicas) + 1),
		Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: brokers}},
	}}
	k.do("a partition is added", func(ctx context.Context) (int16, error) {
		return must(req.RequestWith(ctx, k.admin)).Topics[0].ErrorCode, nil
	})
	k.shape.replicas = append(slices.Clone(k.shape.replicas), brokers)
}

// deleteRecords removes all committed records of partition 0.
func (k *kafkaTopic) deleteRecords() {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{
		Topic: k.spec.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: committedEnd}},
	}}
	k.do("the records are deleted", func(ctx context.Context) (int16, error) {
		return must(req.RequestWith(ctx, k.admin)).Topics[0].Partitions[0].ErrorCode, nil
	})
}

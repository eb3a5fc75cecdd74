package brokers

import (
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// The topics of the situations, with the settings that the manual recommends.
var (
	twoInSync       = map[string]string{"min.insync.replicas": "2"}
	threePartitions = topicShape{replicas: [][]int32{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}}, settings: twoInSync}
	onePartition    = topicShape{replicas: [][]int32{{0, 1, 2}}, settings: twoInSync}
)

const (
	found  = "PROBE_FOUND"
	absent = "PROBE_ABSENT"
)

// TestKafkaSituations takes three brokers of Apache Kafka through what happens to a cluster in operation.
func TestKafkaSituations(t *testing.T) {
	testscale.OnlyFull(t, "it runs three brokers and a controller for several minutes")
	c := startKafkaCluster(t, 3)
	defer c.stop()
	for _, situation := range []struct {
		name string
		run  func(*testing.T, *kafkaCluster)
	}{
		{"deposed leader is elected again", deposedLeaderIsElectedAgain},
		{"deposed leader truncates", deposedLeaderTruncates},
		{"rolling restart", rollingRestart},
		{"leader is killed", leaderIsKilled},
		{"follower is frozen", followerIsFrozen},
		{"follower cannot copy", followerCannotCopy},
		{"too few replicas", tooFewReplicas},
		{"partition without a leader", partitionWithoutLeader},
		{"producer quota", producerQuota},
		{"consumer quota", consumerQuota},
		{"reassignment and a new partition", reassignment},
		{"unclean election", uncleanElectionLosesRecords},
		{"topic is deleted after the append", topicIsDeletedAfterTheAppend},
		{"topic is created again", topicIsCreatedAgain},
		{"rights are revoked", rightsAreRevoked},
		{"sessions expire", sessionsExpire},
		{"size limit is lowered", sizeLimitIsLowered},
	} {
		t.Run(situation.name, func(t *testing.T) { situation.run(t, c) })
		c.blockFollowers()
		c.restart(t)
	}
}

// deposeAfterAppend leaves a message's record only in the log of broker 0, makes broker 1 the leader, and waits for the
// probe that follows.
func deposeAfterAppend(t *testing.T, c *kafkaCluster) *kafkaRun {
	k := c.newTopic(t, clientListener, onePartition)
	r := startKafkaRun(t, k, nil, "")
	c.blockFollowers(0, 1, 2)
	r.submit(1, 0)
	k.awaitAppended(0, 1)
	k.assign(0, 1, 0, 2)
	testwait.Until(t, "the probe's result", func() bool {
		return strings.Contains(r.uncertain().String(), "NOT_SEEN") || len(r.generation(r.submitted[0].MessageID).GetAttempts()) > 1
	})
	return r
}

func deposedLeaderIsElectedAgain(t *testing.T, c *kafkaCluster) {
	r := deposeAfterAppend(t, c)
	c.shutDown(t, 1)
	r.topic.elect(preferredElection, 0, 0)
	c.blockFollowers()
	r.audit().want(t, []string{"KAFKA_KA7", found}, absent, byOperator)
}

// No further record is sent, so only the followers' logs can prove the absence.
func deposedLeaderTruncates(t *testing.T, c *kafkaCluster) {
	r := deposeAfterAppend(t, c)
	c.blockFollowers()
	r.audit().want(t, []string{"KAFKA_KA7", absent}, found, byOperator)
}

func rollingRestart(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, threePartitions)
	r := startKafkaRun(t, k, nil, "")
	r.underLoad(func() {
		for id := range int32(3) {
			c.shutDown(t, id)
			r.awaitProgress(100)
			c.restart(t)
			k.awaitInSync(3)
			k.elect(preferredElection, id, id)
			r.awaitProgress(100)
		}
	})
	r.audit().want(t, nil, deadLetters)
}

func leaderIsKilled(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, threePartitions)
	r := startKafkaRun(t, k, nil, "")
	r.underLoad(func() {
		// The leader is killed while it waits for one follower. The other has its records, and takes over.
		c.blockFollowers(2)
		r.awaitLane("d", "requests wait", func(l *sealanev1.Lane) bool { return l.GetInFlight() >= 20 })
		check(c.brokers[0].Kill())
		c.blockFollowers()
		c.awaitBrokers(t, 2)
		r.awaitProgress(100)
		c.restart(t)
		k.awaitInSync(3)
	})
	r.audit().want(t, []string{"KAFKA_KA8", found}, deadLetters)
}

// stallLongerThanTheTimeout checks that the requests that time out while a leader waits for a follower are found later.
func stallLongerThanTheTimeout(t *testing.T, c *kafkaCluster, stall, resume func()) {
	k := c.newTopic(t, clientListener, onePartition)
	r := startKafkaRun(t, k, nil, "timeout { seconds: 3 }")
	r.underLoad(func() {
		stall()
		defer resume()
		r.awaitLane("d", "uncertain attempts", func(l *sealanev1.Lane) bool { return l.GetUncertain() > 0 })
		r.awaitProgress(100) // the follower has left the in-sync replicas
	})
	k.awaitInSync(3)
	r.audit().want(t, []string{found}, absent, deadLetters, byOperator)
}

func followerIsFrozen(t *testing.T, c *kafkaCluster) {
	signal := func(s syscall.Signal) func() { return func() { check(c.brokers[2].Signal(s)) } }
	stallLongerThanTheTimeout(t, c, signal(syscall.SIGSTOP), signal(syscall.SIGCONT))
}

func followerCannotCopy(t *testing.T, c *kafkaCluster) {
	stallLongerThanTheTimeout(t, c, func() { c.blockFollowers(2) }, func() { c.blockFollowers() })
}

func tooFewReplicas(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, onePartition)
	r := startKafkaRun(t, k, nil, "")
	r.underLoad(func() {
		c.blockFollowers(1, 2)
		k.awaitInSync(1)
		r.stopped("d", "NOT_ENOUGH_REPLICAS")
		c.blockFollowers()
		k.awaitInSync(3)
	})
	r.audit().want(t, []string{found, "KAFKA_KA6"}, absent, deadLetters, byOperator)
}

func partitionWithoutLeader(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, topicShape{replicas: [][]int32{{0}, {1}, {2}}})
	r := startKafkaRun(t, k, nil, "")
	r.submit(orderingKeys, 0)
	r.drained("d")
	c.shutDown(t, 2)
	r.submit(orderingKeys, 0)
	r.stopped("d", "partition 2 has no leader")
	t.Logf("without a leader of one partition in three, %d of %d messages wait", r.lane().GetPending(), orderingKeys)
	c.restart(t)
	if counts := r.audit(); counts["KAFKA_KA1"] != len(r.submitted) || len(counts) != 1 {
		t.Error("a message has used more than one attempt")
	}
}

func producerQuota(t *testing.T, c *kafkaCluster) {
	c.limit(t, "producer_byte_rate", 100_000)
	r := startKafkaRun(t, c.newTopic(t, clientListener, onePartition), nil, "timeout { seconds: 3 }")
	r.submit(6, 500_000)
	r.stopped("d", "THROTTLED")
	r.audit().want(t, []string{"KAFKA_KA11"}, unknownAttempts, deadLetters)
}

func consumerQuota(t *testing.T, c *kafkaCluster) {
	lift := c.limit(t, "consumer_byte_rate", 100_000)
	k := c.newTopic(t, clientListener, onePartition)
	p := newProxy(t, k.broker)
	r := startKafkaRun(t, k, p, "timeout { seconds: 3 }")
	p.always(dropRequest)
	r.submit(1, 0)
	r.awaitUncertain("may still arrive")
	p.always(pass)
	r.submit(30, 100_000)
	r.awaitUncertain("throttles reading")
	r.submit(30, 0)
	r.awaitLane("d", "the others are delivered", func(l *sealanev1.Lane) bool { return l.GetPending() == 1 })
	lift()
	if counts := r.audit(); counts[unknownAttempts] != 1 {
		t.Error("the throttle has made further attempts UNKNOWN")
	}
}

func reassignment(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, topicShape{replicas: [][]int32{{0, 1}, {1, 2}}, settings: twoInSync})
	r := startKafkaRun(t, k, nil, "")
	r.underLoad(func() {
		for _, brokers := range [][]int32{{2, 1}, {0, 2}, {1, 0}} {
			k.assign(0, brokers...)
			r.awaitProgress(100)
		}
		k.addPartition(2, 0)
		testwait.Until(t, "the new partition is used", func() bool { return k.awaitOffsets(committedEnd)[2] > 0 })
	})
	r.audit().want(t, nil, deadLetters, byOperator)
}

func uncleanElectionLosesRecords(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, topicShape{replicas: [][]int32{{0, 1}}})
	s := newSender(t, k.open(loopback()))
	c.blockFollowers(1)
	k.awaitInSync(2)
	for range 3 { // the first waits until broker 1 has left the in-sync replicas
		s.admit("before", 1).want("KA1")
	}
	lost := s.admit("lost", 1).want("KA1")
	lost.outcome.Evidence.ErrorClass = deposed
	lost.wantFinding(policy.ProbeFound, "")

	c.shutDown(t, 0)
	k.elect(uncleanElection, 0, 1)
	c.blockFollowers()
	lost.wantDoubt("the partition has lost records")

	// New records get the offsets that a probe has already read.
	s.admit("after", 1).want("KA1").wantFinding(policy.ProbeFound, "")
}

func topicIsDeletedAfterTheAppend(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, onePartition)
	a := newSender(t, k.open(loopback())).admit("m", 1)
	c.blockFollowers(1, 2)
	deleted := make(chan struct{})
	go func() {
		defer close(deleted)
		k.awaitAppended(0, 1)
		k.delete()
	}()
	a.want("UNKNOWN LANE_UNAVAILABLE")
	<-deleted
	t.Logf("the broker answers %s", a.outcome.Evidence.ErrorClass)
	k.create()
	a.wantFinding(policy.ProbeOther, "IDENTITY_CHANGED")
}

func topicIsCreatedAgain(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, threePartitions)
	r := startKafkaRun(t, k, nil, "")
	r.underLoad(func() {
		r.awaitProgress(50)
		k.recreate()
		r.stopped("d", "IDENTITY_CHANGED")
	})
	if stored := k.records(); len(stored) > 0 {
		t.Errorf("the new topic has %d records", len(stored))
	}
}

func rightsAreRevoked(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, threePartitions)
	p := newProxy(t, k.broker)
	r := startKafkaRun(t, k, p, "")
	r.submit(10, 0)
	r.drained("d")

	grantRead := c.addACL(t, k.spec.Topic, kmsg.ACLOperationRead, kmsg.ACLPermissionTypeDeny)
	p.always(dropResponse)
	r.submit(1, 0)
	r.awaitUncertain("READ_NOT_PERMITTED")
	p.always(pass)
	r.awaitLane("d", "the limitation", func(l *sealanev1.Lane) bool {
		r.submit(1, 0) // a lane records its limitations when it sends
		return strings.Contains(l.String(), "lacks Read")
	})

	grantWrite := c.addACL(t, k.spec.Topic, kmsg.ACLOperationWrite, kmsg.ACLPermissionTypeDeny)
	r.submit(10, 0)
	r.stopped("d", "TOPIC_AUTHORIZATION_FAILED")
	grantRead()
	grantWrite()
	r.audit().want(t, []string{found, "KAFKA_KA6"}, deadLetters, byOperator)
}

func sessionsExpire(t *testing.T, c *kafkaCluster) {
	const threeSessions = 3000 // messages, which take at least 30 s
	r := startKafkaRun(t, c.newTopic(t, briefListener, threePartitions), nil, "")
	r.underLoad(func() { r.awaitProgress(threeSessions) })
	r.audit().want(t, nil, unknownAttempts, deadLetters)
}

func sizeLimitIsLowered(t *testing.T, c *kafkaCluster) {
	k := c.newTopic(t, clientListener, threePartitions)
	r := startKafkaRun(t, k, nil, "")
	r.submit(200, 2000)
	r.drained("d")
	k.set("max.message.bytes", "4000")
	c.addACL(t, k.spec.Topic, kmsg.ACLOperationAlter, kmsg.ACLPermissionTypeDeny) // brokers apply changes in order
	r.submit(100, 2000)
	r.submit(3, 5000)
	r.submit(100, 2000)
	if counts := r.audit(); counts[deadLetters] != 3 || counts[unknownAttempts] > 0 {
		t.Error("want the three oversized messages as dead letters")
	}
}

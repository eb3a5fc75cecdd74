package brokerkind

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/delivery"
	"github.com/sealane/sealane/delivery/kafka"
	"github.com/sealane/sealane/server/internal/request"
)

type kafkaTarget struct{ *sealanev1.KafkaTarget }

var topicName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

func (t kafkaTarget) check(c *request.Checker) {
	if n := len(t.Brokers); n == 0 || n > maxServers {
		c.Fail("kafka.brokers", "must list 1 to %d brokers", maxServers)
	} else {
		for i, address := range t.Brokers {
			checkAddress(c, fmt.Sprintf("kafka.brokers[%d]", i), address)
		}
	}
	checkName(c, "kafka.topic", t.Topic, topicName, "match [A-Za-z0-9._-]{1,249}")
	t.Timeout = durationOr(c, "kafka.timeout", t.Timeout, catalog.DefaultTimeout)
	if s := t.Sasl; s != nil {
		known := []string{kafka.Plain, kafka.ScramSHA256, kafka.ScramSHA512}
		if s.Mechanism = strings.ToUpper(s.Mechanism); !slices.Contains(known, s.Mechanism) {
			c.Fail("kafka.sasl.mechanism", "must be one of %s", strings.Join(known, ", "))
		}
		checkLogin(c, "kafka.sasl", s.Username, s.Password, true)
	}
}

func (t kafkaTarget) Key() string { return "kafka://" + serverList(t.Brokers) + "/" + t.Topic }

func (t kafkaTarget) logins() []field {
	return []field{{name: "sasl.password", ref: t.Sasl.GetPassword()}}
}

func (t kafkaTarget) usesTLS() bool { return t.Tls != nil }

func (t kafkaTarget) takeCredentials(newer *sealanev1.Destination) {
	t.Tls, t.Sasl = newer.GetKafka().Tls, newer.GetKafka().Sasl
}

func (t kafkaTarget) open(o *opening) delivery.Target {
	return kafka.Open(o.Network, kafka.Spec{
		Brokers: t.Brokers, Topic: t.Topic, Timeout: t.Timeout.AsDuration(), TLS: o.tls(),
		Mechanism: t.Sasl.GetMechanism(), Username: t.Sasl.GetUsername(), Password: o.secret(t.Sasl.GetPassword()),
	})
}

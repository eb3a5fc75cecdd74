// Package brokers tests the Kafka, NATS, Redis and gRPC destinations against servers that it starts: the adapters alone,
// and behind a node that runs in a process of its own.
//
// SEALANE_TEST_BROKER_MESSAGES sets the size of the kill audits. SEALANE_TEST_KAFKA names the seeds of a real cluster
// without TLS or SASL, on which the tests that need no control over the broker create and delete topics.
package brokers

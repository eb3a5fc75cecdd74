package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// partAdapters runs the deliver part on one node, with each destination kind in place of the webhook.
const partAdapters = "adapters"

func (b *bench) adapters(ctx context.Context, _ []*contender) error {
	all := []*contender{
		{name: "to-http", title: "Sealane to HTTP", settings: []string{"the receiver stores nothing"}},
		{name: "to-kafka", title: "Sealane to Kafka", settings: []string{"kfake, one broker and one partition, in memory"}},
		{name: "to-nats", title: "Sealane to NATS JetStream", settings: []string{"one server, a stream in memory"}},
		{name: "to-redis", title: "Sealane to Redis Streams", settings: []string{"no persistence"},
			absent: needs("redis-server", "redis-server")},
		{name: "to-sqs", title: "Sealane to SQS", settings: []string{"a stand-in that stores nothing"}},
		{name: "to-grpc", title: "Sealane to gRPC", settings: []string{"the server stores nothing"}},
	}
	b.results.addContenders(all)
	return b.each(ctx, partAdapters, b.rounds(), present(all), func(ctx context.Context, c *contender) (out run, err error) {
		s, err := b.openStage(ctx, sealanes(b.o)[0], true)
		if err != nil {
			return out, err
		}
		defer func() { err = errors.Join(err, s.close()) }()
		if kind := strings.TrimPrefix(c.name, "to-"); kind != "http" {
			if err := s.sendTo(ctx, kind); err != nil {
				return out, err
			}
		}
		return b.measureClosed(ctx, c, s)
	})
}

// sendTo replaces the stage's receiver and destinations.
func (s *stage) sendTo(ctx context.Context, kind string) error {
	c, line, err := startRole(ctx, "receive-as", kind, s.dir)
	if err != nil {
		return err
	}
	url, fields, _ := strings.Cut(line, " ")
	old, to := s.receiver, &sealanev1.Destination{}
	s.receiver = &receiver{child: c, url: url}
	if err := errors.Join(old.stop(), prototext.Unmarshal([]byte(kind+"{"+fields+"}"), to)); err != nil {
		return err
	}
	e := s.engine.(*sealane)
	e.names, err = e.destinations(ctx, target{}, kind, sealaneLanes, func(d *sealanev1.Destination) { d.Adapter = to.Adapter })
	return err
}

func (r *results) adapterRates(b *strings.Builder) {
	t := table{
		title: "BY KIND OF DESTINATION: accepted durably, sent, result durable. One node, closed loop.",
		head:  []string{"messages/s", "of HTTP", "[low, high]", "node CPU s/1000", "receiver", "node's peak MiB"},
	}
	for _, s := range r.Systems {
		if r.has(partAdapters, s.Name) {
			median := func(format string, f func(run) *float64) string {
				return fmt.Sprintf(format, r.figure(partAdapters, s.Name, f).Median)
			}
			to := r.ratio(partAdapters, s.Name, "to-http", rate)
			t.add(s.Title, median("%.0f", rate), to.median(), to.interval(), median("%.3f", engineCPU),
				median("%.3f", receiverCPU), median("%.0f", memory))
		}
	}
	t.write(b)
}

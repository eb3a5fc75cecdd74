package whole

import (
	"context"
	"time"

	"github.com/sealane/sealane/test/support/streamload"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// pushTarget gets its messages from a push subscription only.
const pushTarget = "good-push"

// hasEndpoint reports whether pushTarget is an endpoint that lives with its stream, and shares its payloads.
func (r *Run) hasEndpoint() bool { return r.seed%3 == 2 }

// subscribe starts publishers, a group, a follower and a push subscription.
func (r *Run) subscribe() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o := streamload.Options{
		Partitions: 2, Publishers: 2, Batch: 2, Pause: 2500 * time.Millisecond,
		Groups: 1, Consumers: 2, Lease: 3 * time.Second, KillEvery: 23, Pushes: map[string]string{pushTarget: ""},
	}
	if r.hasEndpoint() {
		o.Partitions = 1
		o.Endpoint = destination(pushTarget, 1)
		o.Endpoint.Profile = "none"
		o.Endpoint.Subscribe = &sealanev1.Subscribe{Stream: streamload.Stream}
	}
	r.subscribers, err = streamload.Start(ctx, o, r.load.client, r.cluster.dialClient)
	return err
}

func (r *Run) awaitSubscribers() bool {
	err := r.subscribers.AwaitRest(context.Background(), restWithin, "")
	if err != nil {
		r.problem("%v", err)
	}
	return err == nil
}

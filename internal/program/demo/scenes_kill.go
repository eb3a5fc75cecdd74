package demo

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	killAfter   = 3 * eventsInFlight // requests the receiver has seen when the node is killed
	afterwards  = 20                 // events submitted once the disruption is over
	eventsEvery = 3 * time.Millisecond
	maxEvents   = 2000 // a limit for a slow machine; a normal run submits far fewer
)

// flow collects the results of the events that are submitted while a node is killed.
type flow struct {
	mu       sync.Mutex
	accepted []client.Accepted
	repeated int // submits that were deduplicated against an earlier try
	failures []error
}

func (f *flow) answer(a client.Accepted, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.failures = append(f.failures, err)
		return
	}
	f.accepted = append(f.accepted, a)
	if a.Deduplicated {
		f.repeated++
	}
}

// killed is the scene in which the node gets SIGKILL with requests and submits in flight, and restarts on the same
// directory.
func (d *demo) killed(ctx context.Context) error { return d.underLoad(ctx, d.killAndRestart) }

// underLoad submits events before, during and after a disruption, and waits until all of them are delivered.
func (d *demo) underLoad(ctx context.Context, disrupt func(context.Context) error) error {
	f := &flow{}
	earlier := len(d.receiver.requests(eventsPath))
	stream := d.client.Stream(ctx)
	over, submitted := make(chan struct{}), make(chan error, 1)
	go func() { submitted <- submitEvents(ctx, stream, f, over) }()
	err := d.until(ctx, func(context.Context) (bool, error) {
		return len(d.receiver.requests(eventsPath)) >= earlier+killAfter, nil
	})
	if err == nil {
		err = disrupt(ctx)
	}
	close(over)
	err = errors.Join(err, <-submitted)
	stream.Close()
	if err != nil {
		return err
	}
	if len(f.failures) > 0 {
		return fmt.Errorf("%d of the submits failed: %w", len(f.failures), f.failures[0])
	}
	for _, a := range f.accepted {
		d.sent = append(d.sent, sent{events, a.MessageID})
		d.lastEvent = a
	}
	d.out.tell("The client never stopped: all %d of its events are acknowledged; "+
		"%d had been accepted already when it asked again with the same key.", len(f.accepted), f.repeated)
	cut, err := d.awaitEvents(ctx, f.accepted)
	if err != nil {
		return err
	}
	d.out.tell("All %d are delivered. %d requests were cut off by the kill, and nobody can know what became of them.",
		len(f.accepted), cut)
	d.out.tell("They were repeated only because this receiver promises to treat a repeated webhook-id as one.")
	return nil
}

// submitEvents submits events at an even pace until the disruption is over, and then a few more.
func submitEvents(ctx context.Context, s *client.Stream, f *flow, over <-chan struct{}) error {
	pace := time.NewTicker(eventsEvery)
	defer pace.Stop()
	left := afterwards
	for i := 1; left > 0 && i <= maxEvents; i++ {
		if err := s.Submit(client.Message{
			Destination: events,
			Payload:     fmt.Appendf(nil, `{"event": %d}`, i),
			ContentType: "application/json",
		}, f.answer); err != nil {
			return err
		}
		select {
		case <-over:
			left--
		case <-ctx.Done():
			return ctx.Err()
		default:
		}
		<-pace.C
	}
	return nil
}

func (d *demo) killAndRestart(ctx context.Context) error {
	if err := d.nodes[0].kill(); err != nil {
		return err
	}
	killed := time.Now()
	before := len(d.receiver.requests(eventsPath))
	d.out.tell("A client submits events without pause; the receiver takes a tenth of a second for each. "+
		"SIGKILL after %d requests.", before)
	if err := d.nodes[0].start(ctx); err != nil {
		return err
	}
	// Any request that arrives from here on comes from the new process, since none of the old one can still be in
	// transit.
	atReady := len(d.receiver.requests(eventsPath))
	err := d.until(ctx, func(context.Context) (bool, error) {
		return len(d.receiver.requests(eventsPath)) > atReady, nil
	})
	if err != nil {
		return err
	}
	d.out.tell("Started again on the same directory: sending again within %s of the kill.",
		time.Since(killed).Round(time.Millisecond))
	return nil
}

// awaitEvents waits until all events are delivered, and counts the attempts that the kill left unknown.
func (d *demo) awaitEvents(ctx context.Context, all []client.Accepted) (cut int, err error) {
	for _, a := range all {
		m, err := d.await(ctx, a.MessageID, sealanev1.GenerationState_DELIVERED)
		if err != nil {
			return 0, err
		}
		for _, t := range attempts(m) {
			if t.GetOutcome().GetSideEffect() == sealanev1.SideEffect_UNKNOWN {
				cut++
			}
		}
	}
	return cut, nil
}

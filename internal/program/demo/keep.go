package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"time"
)

// interruptGrace is how long Keep waits for an interrupt before it reports a failure. Ctrl-C may end the node before it
// reaches this process, and that is not a failure.
const interruptGrace = time.Second

// Keep runs a node with the traffic of an imaginary shop until the context ends, and prints the console's address.
// Its temporary directory is kept only after a failure.
func Keep(ctx context.Context, o Options) error {
	dir, err := os.MkdirTemp(o.Parent, "sealane-demo-")
	if err != nil {
		return fmt.Errorf("demo: temporary directory: %w", err)
	}
	d := &demo{out: &narrator{w: o.Out}, dir: dir, options: o}
	receivers := httptest.NewServer(shopReceivers(time.Now()))
	defer receivers.Close()
	failure := d.keep(ctx, receivers.URL)
	closeErr := d.close()
	select {
	case <-ctx.Done():
		return errors.Join(closeErr, os.RemoveAll(dir))
	case <-time.After(interruptGrace):
		return fmt.Errorf("%w (see %s)", errors.Join(failure, closeErr), dir)
	}
}

func (d *demo) keep(ctx context.Context, receivers string) error {
	d.out.say("Starting a node with the traffic of an imaginary shop.")
	n, err := d.bootstrap(ctx)
	if err != nil {
		return err
	}
	s := &shop{client: d.client}
	if err := s.define(ctx, receivers); err != nil {
		return fmt.Errorf("demo: set up the shop: %w", err)
	}
	link, err := s.signUp(ctx, receivers)
	if err != nil {
		return fmt.Errorf("demo: sign up the shop's customers: %w", err)
	}
	d.out.blank()
	d.out.tell("Console  http://%s/", n.http)
	d.out.tell("gRPC     %s", n.grpc)
	d.out.tell("Portal   %s", link)
	d.out.blank()
	d.out.say("The portal is what the customer %s sees. "+
		"Its endpoint refuses every event, as the stream alerts reports.", unluckyCustomer)
	d.out.say("Change its URL to %s, and recover what it missed.", customerURL(receivers, unluckyCustomer, orders))
	d.out.say("In the console, replay the dead letters of invoices, resolve an uncertain payment, resume crm-sync,")
	d.out.say("watch shipping go down and recover, or search for the key order-%d.", firstOrder)
	d.out.say("Ctrl-C stops the node and removes its data.")
	return s.run(ctx, n.exited)
}

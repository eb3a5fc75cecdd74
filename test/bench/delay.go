package main

import "time"

// maxDelayed bounds the items that wait in one delayEach.
const maxDelayed = 1024

// delayEach passes each item from receive to send, in order, when delay has passed since the item was received. The
// delays overlap, so they do not limit the rate. It ends at the first error, but still sends the items that came before
// an error of receive. It then calls stop, which must make receive fail.
func delayEach[T any](delay time.Duration, receive func() (T, error), send func(T) error, stop func()) error {
	type delayed struct {
		item T
		err  error
		due  time.Time
	}
	queue := make(chan delayed, maxDelayed)
	go func() {
		defer close(queue)
		for {
			item, err := receive()
			queue <- delayed{item, err, time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	defer func() {
		stop()
		for range queue { // lets the receiving goroutine end
		}
	}()
	timer, err := newPreciseTimer()
	if err != nil {
		return err
	}
	defer timer.close()
	for {
		next := <-queue
		if next.err != nil {
			return next.err
		}
		if err := timer.sleepUntil(next.due); err != nil {
			return err
		}
		if err := send(next.item); err != nil {
			return err
		}
	}
}

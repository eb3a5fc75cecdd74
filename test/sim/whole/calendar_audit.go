package whole

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// audit compares the calendar's stream, its receivers and its worker with the times and versions that it has published.
func (c *calendar) audit() {
	<-c.done
	c.awaitQuiet()
	entries := c.entries()
	for _, e := range c.reminders {
		if c.bad() {
			return
		}
		oldest := e.payload(reminderVersions[0])
		c.checkAppended(e, entries[string(oldest)])
		c.checkNotLate(e, c.leased[sha256.Sum256(oldest)])
		c.checkReceived(e, steadyEndpoint, reminderVersions[:1])
		c.checkReceived(e, fickleEndpoint, reminderVersions)
	}
	// A final deletion waits until two minutes after a backup.
	if every := c.plan.backupEvery; every == 0 || every > 2*time.Minute {
		c.checkFinalDeletion()
	}
}

// awaitQuiet waits until every event has been appended, and has ended at both endpoints.
func (c *calendar) awaitQuiet() {
	for c.stream().GetScheduled() > 0 && !c.bad() {
		time.Sleep(time.Second)
	}
	c.recover()
	for _, name := range []string{steadyEndpoint, fickleEndpoint} {
		c.call("await "+name, func(ctx context.Context) error {
			s, err := c.client.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: name})
			pending, errList := c.client.Query().ListMessages(ctx, &sealanev1.ListMessagesRequest{
				Destination: name, Pending: true, Consistency: sealanev1.Consistency_linearizable,
			})
			if lag := s.GetSubscription().GetLag(); lag > 0 || len(pending.GetMessages()) > 0 {
				return fmt.Errorf("it has a lag of %d, and %v", lag, pending)
			}
			return errors.Join(err, errList)
		})
	}
	for c.work() > 0 && !c.bad() {
		c.dice.rest(0, 500)
	}
}

// entries returns the stream's entries by their payload.
func (c *calendar) entries() (found map[string][]*sealanev1.Entry) {
	c.call("list the entries", func(ctx context.Context) error {
		page, err := c.client.Streams().ListEntries(ctx, &sealanev1.ListEntriesRequest{Name: calendarStream, PageSize: 1000})
		found = map[string][]*sealanev1.Entry{}
		for _, e := range page.GetEntries() {
			found[string(e.GetPayload())] = append(found[string(e.GetPayload())], e)
		}
		return err
	})
	return found
}

func (c *calendar) checkAppended(e *reminder, entries []*sealanev1.Entry) {
	mayExpireFirst := e.deliverAt != nil && e.expireAt != nil
	switch {
	case len(entries) == 0 && mayExpireFirst:
		c.count("a delayed publish expired")
	case len(entries) != 1:
		c.problem("%s was appended %d times", e.key, len(entries))
	case entries[0].GetEventId() != e.id:
		c.problem("%s was acknowledged as %s, and appended as %v", e.key, e.id, entries[0])
	case entries[0].GetPublishedAt().AsTime().Before(e.deliverAt.AsTime()):
		c.problem("%s is due at %s, and was appended as %v", e.key, e.deliverAt.AsTime(), entries[0])
	case e.deliverAt != nil:
		c.count("a delayed publish was appended")
	}
}

// checkReceived checks that an endpoint has seen one of the allowed versions of an event, in time, and no other.
func (c *calendar) checkReceived(e *reminder, endpoint string, allowed []string) {
	var versions, messages []string
	for _, q := range c.receivers.requests() {
		for _, version := range reminderVersions {
			if q.dest == endpoint && q.payload == sha256.Sum256(e.payload(version)) {
				versions = append(versions, version)
				messages = append(messages, q.message)
			}
		}
	}
	slices.Sort(versions)
	versions = slices.Compact(versions)
	if len(versions) == 0 && e.expireAt != nil {
		c.count("an event expired before it was sent")
	} else if len(versions) != 1 || !slices.Contains(allowed, versions[0]) {
		c.problem("%s has got %s in the versions %q", endpoint, e.key, versions)
	}
	c.checkNotLate(e, messages)
}

// checkNotLate checks that no attempt of an event's messages began at or after its expire_at.
func (c *calendar) checkNotLate(e *reminder, messages []string) {
	if e.expireAt == nil {
		return
	}
	for _, id := range slices.Compact(messages) {
		c.call("read "+id, func(ctx context.Context) error {
			r, err := c.client.Query().GetMessage(ctx,
				&sealanev1.GetMessageRequest{Id: id, Consistency: sealanev1.Consistency_linearizable})
			for _, g := range r.GetMessage().GetGenerations() {
				for _, a := range g.GetAttempts() {
					if at := a.GetAdmittedAt().AsTime(); !at.Before(e.expireAt.AsTime()) {
						c.problem("%s expires at %s, and %s had an attempt at %s", e.key, e.expireAt.AsTime(), id, at)
					}
				}
			}
			return err
		})
	}
}

// checkFinalDeletion checks that a delayed publish ends with its namespace, and never reaches the name's next owner.
func (c *calendar) checkFinalDeletion() {
	const delay = 5 * time.Second
	request := &sealanev1.PublishRequest{
		Stream: calendarStream, IdempotencyKey: c.newID(), DeliverAt: timestamppb.New(time.Now().Add(delay)),
	}
	c.call("publish the last event", func(ctx context.Context) error {
		_, err := c.client.Streams().Publish(ctx, request)
		return err
	})
	c.deleteNamespace(true)
	c.signUp()
	time.Sleep(delay)
	if s := c.stream(); !c.bad() && s.GetLength()+s.GetScheduled() > 0 {
		c.problem("the next owner of the name has the stream %v", s)
	}
}

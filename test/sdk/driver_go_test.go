package sdk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
	_ "unsafe" // for go:linkname

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// goDriverArgument makes the test binary the driver of the Go client.
const goDriverArgument = "go-driver"

func emit(e event) { must(os.Stdout.Write(append(must(json.Marshal(e)), '\n'))) }

func driveGo() {
	for commands := json.NewDecoder(os.Stdin); ; {
		var c command
		if commands.Decode(&c) != nil {
			return
		}
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		err := runGo(ctx, c)
		stop()
		end := event{Event: "end"}
		if err != nil {
			end.Message = err.Error()
		}
		if errors.Is(err, client.ErrStopTimeout) {
			end.Reason = "STOP_TIMEOUT"
		} else if failed, ok := errors.AsType[*client.HandlerError](err); ok {
			end.Reason, end.ID = "HANDLER", failed.EntryID
		} else if failed, ok := client.AsError(err); ok {
			end.Reason, end.Field = cmp.Or(failed.Reason, "NO_ANSWER"), failed.Field
		} else if err != nil {
			panic(err)
		}
		emit(end)
	}
}

// Go has no way to set the clock of one process, and the client has no option for it.
//
//go:linkname wallClock github.com/sealane/sealane/client.wallClock
var wallClock func() time.Time

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

func runGo(ctx context.Context, c command) error {
	wallClock = time.Now
	if begun := time.Now(); c.Frozen {
		wallClock = func() time.Time { return begun.Add(seconds(c.Clock)) }
	} else if c.Clock != 0 {
		wallClock = func() time.Time { return time.Now().Add(seconds(c.Clock)) }
	}
	o := client.Options{Static: c.Do != "flood" && c.Do != "drain", RetryFor: seconds(c.Timeout), TryFor: seconds(c.TryTimeout), APIKey: c.APIKey}
	if c.CA != "" {
		o.TLS = must(client.LoadTLS(c.CA, c.Cert, c.Key))
	}
	api := must(client.Dial(strings.Join(c.Addrs, ","), o))
	defer api.Close()
	if c.Namespace != "" {
		api = api.In(c.Namespace)
	}
	handle := func(ctx context.Context, d *client.Delivery) error { return actGo(ctx, c.Gate, d) }
	switch c.Do {
	case "publish", "submit":
		for batch := range slices.Chunk(c.Items, c.Batch) {
			writeGo(ctx, api, c, batch)
		}
		return nil
	case "share":
		shareGo(ctx, api, c)
		return nil
	case "settle":
		return settleGo(ctx, api.Subscriptions(), c)
	case "commit":
		return commitGo(ctx, api.Subscriptions(), c)
	case "consume":
		return api.Consume(ctx, c.Name, handle, optionsGo(c)...)
	case "follow":
		return api.Follow(ctx, c.Name, handle, optionsGo(c)...)
	case "flood":
		return floodGo(ctx, api, c)
	case "drain":
		return api.Consume(ctx, c.Name, func(context.Context, *client.Delivery) error { return nil }, optionsGo(c)...)
	case "cancel":
		e := entryGo(c.Items[0])
		_, err := api.Delivery().Cancel(ctx, &sealanev1.CancelRequest{
			Id: c.Name, Stream: e.Stream, IdempotencyKey: e.IdempotencyKey, OrderingKey: e.OrderingKey,
		})
		return err
	case "reschedule":
		e := entryGo(c.Items[0])
		_, err := api.Delivery().Reschedule(ctx, &sealanev1.RescheduleRequest{
			Id: c.Name, Stream: e.Stream, IdempotencyKey: e.IdempotencyKey, OrderingKey: e.OrderingKey,
			DeliverAt: timestamppb.New(e.DeliverAt),
		})
		return err
	case "replay":
		return replayGo(ctx, api, c.Name)
	}
	_, err := api.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Name: c.Name, Stream: &sealanev1.Stream{}})
	return err
}

func entryGo(i item) client.Entry {
	e := client.Entry{Stream: i.Stream, Payload: []byte(i.Payload), IdempotencyKey: i.IdempotencyKey, OrderingKey: i.OrderingKey}
	e.EventType, e.Versions = i.EventType, map[string][]byte{}
	for name, payload := range i.Versions {
		e.Versions[name] = []byte(payload)
	}
	for field, text := range map[*time.Time]string{&e.SubmitBy: i.SubmitBy, &e.DeliverAt: i.DeliverAt, &e.ExpireAt: i.ExpireAt} {
		if text != "" {
			*field = must(time.Parse(time.RFC3339, text))
		}
	}
	return e
}

func shareGo(ctx context.Context, api *client.Client, c command) {
	var publishers sync.WaitGroup
	for part := range slices.Chunk(c.Items, len(c.Items)/c.Count) {
		publishers.Go(func() {
			for _, i := range part {
				p, err := api.Publish(ctx, entryGo(i))
				reportGo(event{ID: p.EntryID, Payload: i.Payload}, err)
			}
		})
	}
	publishers.Wait()
}

func settleGo(ctx context.Context, api sealanev1.SubscriptionServiceClient, c command) error {
	receipts := map[bool][]string{} // by whether to nack them
	for left := c.Count; left > 0; {
		for _, d := range must(api.Read(ctx, &sealanev1.ReadRequest{Name: c.Name, Count: uint32(left)})).Deliveries {
			handledGo(d)
			nack := string(d.Payload) == "nack"
			receipts[nack] = append(receipts[nack], d.Receipt)
			left--
		}
	}
	extended := must(api.Extend(ctx, &sealanev1.ExtendRequest{Name: c.Name, Receipts: slices.Concat(receipts[true], receipts[false])}))
	nacked := must(api.Nack(ctx, &sealanev1.NackRequest{Name: c.Name, Receipts: receipts[true]}))
	acked, err := api.Ack(ctx, &sealanev1.AckRequest{Name: c.Name, Receipts: append(receipts[false], "wrong")})
	for _, r := range slices.Concat(extended.Results, nacked.Results, acked.GetResults()) {
		if !r.Ok {
			reportGo(event{}, status.ErrorProto(r.Error))
		}
	}
	return err
}

func commitGo(ctx context.Context, api sealanev1.SubscriptionServiceClient, c command) error {
	read := &sealanev1.ReadRequest{Name: c.Name}
	for left := c.Count; left > 0; {
		resp := must(api.Read(ctx, read))
		for _, d := range resp.Deliveries {
			handledGo(d)
			left--
		}
		read.OwnerToken, read.After = resp.OwnerToken, resp.ScannedThrough
	}
	_, err := api.Commit(ctx, &sealanev1.CommitRequest{Name: c.Name, OwnerToken: read.OwnerToken, EntryIds: read.After})
	return err
}

func writeGo(ctx context.Context, api *client.Client, c command, batch []item) {
	var entries []client.Entry
	var messages []client.Message
	for _, i := range batch {
		payload := []byte(i.Payload)
		entries = append(entries, entryGo(i))
		messages = append(messages, client.Message{Destination: i.Destination, Payload: payload, IdempotencyKey: i.IdempotencyKey})
	}
	switch {
	case c.Do == "submit":
		for _, m := range messages {
			a, err := api.Submit(ctx, m)
			reportGo(event{ID: a.MessageID, Key: a.IdempotencyKey, Deduplicated: a.Deduplicated}, err)
		}
	case c.Batch == 1:
		p, err := api.Publish(ctx, entries[0])
		reportGo(publishedGo(p), err)
	default:
		results, _ := api.PublishBatch(ctx, entries) // each result has its own error
		for _, r := range results {
			reportGo(publishedGo(r.Published), r.Err)
		}
	}
}

func publishedGo(p client.Published) event {
	e := event{ID: p.EntryID, MessageID: p.MessageID, Key: p.IdempotencyKey, Deduplicated: p.Deduplicated}
	if p.MessageID != "" {
		e.EventID = p.EventID
	}
	return e
}

func reportGo(e event, err error) {
	e.Event = "accepted"
	if err != nil {
		e.Message = err.Error()
	}
	if failed, ok := client.AsError(err); ok {
		e.Event, e.Reason, e.Field = "refused", failed.Reason, failed.Field
	}
	if maybe, ok := errors.AsType[*client.MaybeAcceptedError](err); ok {
		e.Event, e.Key = "maybe", maybe.IdempotencyKey
	}
	emit(e)
}

func optionsGo(c command) (options []client.ConsumeOption) {
	for name, option := range map[string]func(int) client.ConsumeOption{
		"concurrency": client.WithConcurrency, "prefetch": client.WithPrefetch, "limit": client.WithLimit,
	} {
		if n, ok := c.Options[name].(float64); ok {
			options = append(options, option(int(n)))
		}
	}
	if c.Options["standby"] == true {
		options = append(options, client.WithStandby())
	}
	if c.Options["until_idle"] == true {
		options = append(options, client.WithUntilIdle())
	}
	for name, option := range map[string]func(time.Duration) client.ConsumeOption{
		"handler_timeout": client.WithHandlerTimeout, "stop_timeout": client.WithStopTimeout,
	} {
		if n, ok := c.Options[name].(float64); ok {
			options = append(options, option(seconds(n)))
		}
	}
	if c.Hooks {
		options = append(options, client.WithErrorHook(func(err error, d *client.Delivery) {
			emit(event{Event: "error", ID: d.GetEntryId(), Message: err.Error()})
			panic("in a hook")
		}), client.WithHealthHook(func(h client.Health) {
			emit(event{Event: "health", Healthy: h.Reachable, Message: fmt.Sprint(h.Err)})
			panic("in a hook")
		}))
	}
	return options
}

func handledGo(d *client.Delivery) {
	var versions []string
	for name, payload := range d.Versions {
		versions = append(versions, name+"="+string(payload))
	}
	slices.Sort(versions)
	emit(event{
		Event: "handled", ID: d.EntryId, Payload: string(d.Payload), MessageID: d.MessageId, Attempt: d.Attempt,
		ExpireAt: d.ExpireAt.GetSeconds(), Versions: strings.Join(versions, " "), Withdrawn: d.Withdrawn,
	})
}

func actGo(ctx context.Context, gate string, d *client.Delivery) error {
	handledGo(d)
	open := func() bool {
		_, err := os.Stat(gate)
		return err == nil
	}
	switch word, _, _ := strings.Cut(string(d.Payload), " "); {
	case word == "hold":
		for ticks := time.Tick(20 * time.Millisecond); !open() && ctx.Err() == nil; {
			<-ticks
		}
		if ctx.Err() != nil {
			emit(event{Event: "lost", ID: d.EntryId})
		}
	case word == "fail" && d.Attempt <= 1 && !open():
		return errors.New("out of " + strings.Repeat("é", 300))
	case word == "later" && d.Attempt == 1:
		return client.RetryAfter(errors.New("later"), 0)
	case word == "busy" && d.Attempt == 1:
		return client.ErrNotHandled
	case word == "hang":
		select {}
	case word == "block":
		<-time.After(300 * time.Millisecond)
	case word == "wrong" && d.Attempt == 1:
		return client.RetryAfter((*os.PathError)(nil), -time.Hour)
	case word == "permanent":
		return client.Permanent(errors.New("no such order"))
	case word == "skip":
		return client.Skip(errors.New("not for us"))
	}
	return nil
}

func floodGo(ctx context.Context, api *client.Client, c command) (failed error) {
	p := api.Publisher(ctx)
	defer p.Close()
	entry := client.Entry{Stream: c.Name, Payload: bytes.Repeat([]byte("x"), 256)}
	for range c.Count {
		if err := p.Publish(entry, func(_ client.Published, err error) { failed = cmp.Or(failed, err) }); err != nil {
			panic(err)
		}
	}
	p.Close()
	return failed
}

func replayGo(ctx context.Context, api *client.Client, subscription string) error {
	replay := &sealanev1.Replay{}
	for letter, err := range api.DeadLetters(ctx, &sealanev1.ListDeadLettersRequest{Subscription: subscription, PageSize: 1}) {
		if err != nil {
			return err
		}
		replay.MessageIds = append(replay.MessageIds, letter.MessageId)
	}
	id := client.NewKey()
	_, err := api.Control().CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: id, Reason: "conformance", Parameters: &sealanev1.CreateOperationRequest_Replay{Replay: replay},
	})
	if err != nil {
		return err
	}
	var last *sealanev1.Operation
	for last, err = range api.WatchOperation(ctx, id) {
	}
	emit(event{Event: "replayed", ID: id, Payload: fmt.Sprint(last.GetProgress().GetApplied())})
	return err
}

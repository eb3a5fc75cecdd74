package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"sync/atomic"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kfake"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

func init() { roles["receive-as"] = receiveAs }

// counter asks a server how many messages it has.
type counter func() (uint64, error)

// receiverKinds holds a start function for each destination kind. It starts a server that ends with the process group,
// and returns the fields of a target that points to it.
var receiverKinds = map[string]func(ctx context.Context, port int, dir string) (string, counter, error){
	"sqs":   receiveSQS,
	"kafka": receiveKafka, "nats": receiveNATS, "redis": receiveRedis, "grpc": receiveGRPC,
}

// receiveAs is the child process role of a non-HTTP receiver. It prints the URL of its counts, then the target's
// fields.
func receiveAs(ctx context.Context, args []string, ready func(string)) error {
	port, err := freePort()
	if err != nil {
		return err
	}
	fields, count, err := receiverKinds[args[0]](ctx, port, args[1])
	if err != nil {
		return err
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if n, err := count(); err == nil {
			_ = json.NewEncoder(w).Encode(counts{Requests: n}) // the caller sees a missing answer
		}
	}))
	defer s.Close()
	ready(s.URL + " " + fields)
	<-ctx.Done()
	return nil
}

func receiveKafka(_ context.Context, port int, _ string) (string, counter, error) {
	c, err := kfake.NewCluster(kfake.Ports(port), kfake.SeedTopics(1, "bench"))
	count := func() (uint64, error) { return uint64(c.PartitionInfo("bench", 0).HighWatermark), nil }
	return fmt.Sprintf(`brokers: "127.0.0.1:%d" topic: "bench"`, port), count, err
}

func receiveNATS(ctx context.Context, port int, dir string) (string, counter, error) {
	s, err := natsserver.NewServer(&natsserver.Options{Host: "127.0.0.1", Port: port, JetStream: true, StoreDir: dir, NoSigs: true})
	if err != nil {
		return "", nil, err
	}
	if s.Start(); !s.ReadyForConnections(time.Minute) {
		return "", nil, errors.New("nats-server did not start")
	}
	conn, err := nats.Connect(s.ClientURL())
	if err != nil {
		return "", nil, err
	}
	js, err := jetstream.New(conn)
	if err == nil {
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "bench", Storage: jetstream.MemoryStorage})
	}
	return fmt.Sprintf(`url: %q subject: "bench" stream: "bench"`, s.ClientURL()), func() (uint64, error) {
		info, err := s.Jsz(nil)
		if err != nil {
			return 0, err
		}
		return info.Messages, nil
	}, err
}

func receiveRedis(ctx context.Context, port int, dir string) (string, counter, error) {
	cmd := exec.CommandContext(ctx, "redis-server", "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir, "--save", "")
	if err := cmd.Start(); err != nil {
		return "", nil, err
	}
	address := fmt.Sprint("127.0.0.1:", port)
	c := redis.NewClient(&redis.Options{Addr: address})
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := poll(starting, watchEvery, func() (bool, error) { return c.Ping(starting).Err() == nil, nil })
	count := func() (uint64, error) { return c.XLen(ctx, "bench").Uint64() }
	return `url: "redis://` + address + `" stream: "bench"`, count, err
}

// discardCodec accepts any request, since the payloads are not protobuf messages, and returns an empty response.
type discardCodec struct{}

func (discardCodec) Name() string                         { return "proto" }
func (discardCodec) Marshal(any) (mem.BufferSlice, error) { return nil, nil }
func (discardCodec) Unmarshal(mem.BufferSlice, any) error { return nil }

func receiveGRPC(_ context.Context, port int, _ string) (string, counter, error) {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return "", nil, err
	}
	var n atomic.Uint64
	take := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		n.Add(1)
		return struct{}{}, decode(nil)
	}
	s := grpc.NewServer(grpc.ForceServerCodecV2(discardCodec{}))
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "Bench", Methods: []grpc.MethodDesc{{MethodName: "Take", Handler: take}}}, nil)
	go s.Serve(l)
	return fmt.Sprintf(`address: %q method: "/Bench/Take"`, l.Addr()), func() (uint64, error) { return n.Load(), nil }, nil
}

// receiveSQS answers SendMessage with the digest of the body. Like the webhook's receiver, it checks and parses
// nothing, since a real server's work is not done on the sender's machine.
func receiveSQS(context.Context, int, string) (string, counter, error) {
	var n atomic.Uint64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := make([]byte, r.ContentLength)
		if _, err := io.ReadFull(r.Body, request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		_, rest, _ := bytes.Cut(request, []byte(`"MessageBody":"`))
		body, _, _ := bytes.Cut(rest, []byte(`"`)) // the payloads are hexadecimal text, which has no escapes
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		fmt.Fprintf(w, `{"MessageId":"%036d","MD5OfMessageBody":"%x"}`, n.Add(1), md5.Sum(body))
	}))
	const fields = `queue_url: "%s/123456789012/bench" region: "eu-west-1" access_key_id: "a" secret_access_key {value: "b"}`
	return fmt.Sprintf(fields, s.URL), func() (uint64, error) { return n.Load(), nil }, nil
}

package brokers

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	tokafka "github.com/sealane/sealane/internal/delivery/kafka"
	tonats "github.com/sealane/sealane/internal/delivery/nats"
	toredis "github.com/sealane/sealane/internal/delivery/redis"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	for kind, start := range starters {
		t.Run(kind, func(t *testing.T) {
			deliverytest.Run(t, func(t *testing.T, behaviour deliverytest.Behaviour) deliverytest.Peer {
				b := start(t, false)
				p := newProxy(t, b)
				switch behaviour {
				case deliverytest.Refuses:
					b.refuse()
				case deliverytest.Silent:
					p.always(mute)
				case deliverytest.Drops:
					p.always(dropResponse)
				case deliverytest.Absent:
					p.disconnect("nothing")
				}
				return deliverytest.Peer{Target: newSender(t, b.open(p.network())).Target, Seen: func() int { return int(p.seen.Load()) }}
			})
		})
	}
}

func TestLostResponseIsFoundAndNotRepeated(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		p := newProxy(t, b)
		s := newSender(t, b.open(p.network()))
		for i := range 5 {
			p.always(dropResponse)
			a := s.admit(fmt.Sprint("lost", i), 3).want("UNKNOWN LANE_UNAVAILABLE CONNECTION_LOST")
			p.always(pass)
			s.admit(fmt.Sprint("next", i), 1).want("PUBLISHED OK") // a library would resend on this new connection
			testwait.Until(t, "both are stored", func() bool { return len(b.records()) == 2*i+2 })
			a.sender = newSender(t, b.open(p.network())) // only the checkpoint survives a crash
			f, where := a.probe(), map[string]string{}
			for _, d := range f.Details {
				where[d.Name] = d.Value
			}
			stored := slices.ContainsFunc(b.records(), func(r record) bool {
				return r.headers[endpoint.IDHeader] == a.MessageID+"-1" && maps.Equal(r.where, where)
			})
			if f.Answer != policy.ProbeFound || !stored || b.kind != "grpc" && f.Attempt != 3 {
				t.Errorf("the probe says %+v", f)
			}
		}
		if n := p.seen.Load(); n != 10 {
			t.Errorf("%d requests for 10 attempts", n)
		}
	})
}

func TestLateRequestIsNeverCalledAbsent(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		p := newProxy(t, b)
		p.always(delay)
		a := newSender(t, b.open(p.network())).admit("late", 1).want("UNKNOWN")
		a.wantFinding(policy.ProbeOther, "NOT_SEEN")
		close(p.late)
		testwait.Until(t, "it is found", func() bool { return a.probe().Answer == policy.ProbeFound })
	}, "redis", "grpc")
}

func TestProbeDoesNotSearchARecreatedResource(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		a := newSender(t, b.open(newProxy(t, b).network())).admit("m", 1).want("PUBLISHED OK")
		before := a.identity()
		b.recreate()
		if a.identity() == before {
			t.Errorf("the identity is still %s", before)
		}
		a.wantFinding(policy.ProbeOther, "IDENTITY_CHANGED")
	}, "grpc")
}

func TestBrokenConnectionCountsOnce(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		p := newProxy(t, b)
		p.always(mute)
		s := newSender(t, b.open(p.network()))
		var wg sync.WaitGroup
		var failures atomic.Int32
		for i := range 20 {
			a := s.admit(fmt.Sprint(i), 1)
			wg.Go(func() {
				if a.send().outcome.Disposition != policy.Fenced {
					failures.Add(1)
				}
			})
		}
		testwait.Until(t, "a request", func() bool { return p.seen.Load() > 0 })
		p.disconnect("")
		if wg.Wait(); failures.Load() != 1 {
			t.Errorf("%d failures count against the circuit", failures.Load())
		}
	})
}

func TestIdleConnectionThatEndedIsNotHandedOut(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		p := newProxy(t, b)
		s := newSender(t, b.open(p.network()))
		a := s.admit("m", 1)
		p.disconnect("")
		testwait.Until(t, "the end is noticed", func() bool {
			c, ok := s.TryConn()
			if ok {
				c.Release()
			}
			return !ok
		})
		a.want("NOT_PUBLISHED FENCED")
	})
}

func TestAddressGuard(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		newSender(t, b.open(&endpoint.Network{})).wantRefusal("ADDRESS_NOT_PERMITTED")
	})
}

func TestConnectionsAreSharedAndBounded(t *testing.T) {
	t.Parallel()
	b, n := startGRPC(t, false), &endpoint.Network{AllowLoopback: true, MaxConns: 1}
	first, second := newSender(t, b.open(n)), newSender(t, b.open(n))
	for _, a := range []*attempt{first.admit("a", 1), first.admit("b", 1)} {
		a.want("PUBLISHED OK")
	}
	second.wantRefusal(delivery.ClassNoConnection)
	first.Close()
	second.admit("c", 1).want("PUBLISHED OK")
}

// The client libraries would try to allocate these sizes, which ends the process.
func TestServerAnnouncesAHugeResponse(t *testing.T) {
	t.Parallel()
	serve := func(conversation ...string) string {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		t.Cleanup(func() { l.Close() })
		go func() {
			if c, err := l.Accept(); err == nil {
				defer c.Close()
				for _, text := range conversation {
					io.WriteString(c, text)
					c.Read(make([]byte, 64<<10))
				}
				io.Copy(io.Discard, c)
			}
		}()
		return l.Addr().String()
	}
	greeting := "INFO {\"max_payload\":1000,\"headers\":true}\r\n"
	for _, target := range []delivery.Target{
		tokafka.Open(loopback(), tokafka.Spec{Brokers: []string{serve("", "\x7f\xff\xff\xff")}}),
		toredis.Open(loopback(), toredis.Spec{Address: serve("", "*2\r\n+a\r\n*999999999999999\r\n")}),
		tonats.Open(loopback(), tonats.Spec{Stream: "S", Servers: []string{serve(greeting, "PONG\r\n", "MSG a 1 999999999999999\r\nx")}}),
	} {
		newSender(t, target).wantRefusal("HANDSHAKE")
	}
}

// All drivers but gRPC's ask the gate on the goroutine of their queue.
func TestPanicReachesTheSenderAndEndsTheSession(t *testing.T) {
	t.Parallel()
	for kind, start := range starters {
		t.Run(kind, func(t *testing.T) {
			b := start(t, false)
			s := newSender(t, b.open(newProxy(t, b).network()))
			bugs := bug.Handler(func(string, error, ...any) {})
			conn, err := s.Target.Connect(bug.WithHandler(t.Context(), bugs))
			if err != nil {
				t.Fatal(err)
			}
			gate := func() error { panic(bug.ErrPlanted) }
			if bugs.Run(bug.Send, func() { conn.Send(t.Context(), deliverytest.Message(), gate) }) == nil {
				t.Error("Send has returned")
			}
			conn.Release()
			if open := s.Target.Stats().Open; open != 0 {
				t.Errorf("the target keeps %d sessions", open)
			}
			s.admit("next", 1).want("PUBLISHED OK")
		})
	}
}

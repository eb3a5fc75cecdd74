package descriptors

import (
	"log/slog"
	"net"
	"net/http"
	"testing"
)

func TestDivide(t *testing.T) {
	for limit := 64; limit <= 1<<20; limit += 1 + limit/50 {
		b := Divide(limit, slog.Default())
		used := b.Webhooks + b.Brokers + b.Tables + b.Clients.size + b.Peers.size
		if reserve := limit - used; reserve < min(limit/12, mostReserve) || b.Clients.size < limit/8 || b.Tables < 2 {
			t.Errorf("limit %d: reserve %d, clients %d, tables %d", limit, reserve, b.Clients.size, b.Tables)
		}
	}
}

// port is a listener with a pool of 16 connections.
type port struct {
	t *testing.T
	*Pool
	listener net.Listener
	shed     int
}

func newPort(t *testing.T) *port {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	p := &port{t: t}
	p.Pool = newPool(16, func(string, int) { p.shed++ })
	p.listener = p.Limit(l)
	return p
}

// accept returns the record of a new connection that has gone through some states.
func (p *port) accept(states ...http.ConnState) *Conn {
	client, err := net.Dial("tcp", p.listener.Addr().String())
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { client.Close() })
	conn, err := p.listener.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	for _, state := range states {
		p.ConnState(conn, state)
	}
	return p.find(conn.LocalAddr(), conn.RemoteAddr())
}

func TestClosedConnectionsMakeRoom(t *testing.T) {
	p := newPort(t)
	for range 100 {
		p.accept().conn.Close()
	}
	if p.shed != 0 || len(p.conns) > 1 {
		t.Errorf("%d were shed, %d are remembered", p.shed, len(p.conns))
	}
}

func TestIdlestIsShed(t *testing.T) {
	calling, called := []http.ConnState{http.StateActive}, []http.ConnState{http.StateActive, http.StateIdle}
	for name, c := range map[string]struct {
		kept, flood []http.ConnState
		works       bool
	}{
		"silent connections spare a client between calls": {kept: called},
		"idle clients spare a long call":                  {kept: calling, flood: called},
		"idle clients spare a probe that has yet to call": {flood: called},
		"quiet streams spare a client between calls":      {kept: called, flood: calling},
		"quiet streams spare a stream with messages":      {kept: calling, flood: calling, works: true},
	} {
		p := newPort(t)
		kept := p.accept(c.kept...)
		first := p.accept(c.flood...)
		for range 40 {
			if c.works {
				kept.Touch()
			}
			p.accept(c.flood...)
		}
		if kept.closed() || !first.closed() || p.shed != 42-16 {
			t.Errorf("%s: closed %v, the first of the others closed %v, %d shed", name, kept.closed(), first.closed(), p.shed)
		}
	}
}

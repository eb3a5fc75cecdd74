package sdk

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// fault is what a proxy does to one call. The zero value passes it on.
type fault struct {
	drop    bool           // the node gets the call, and the client's connection is closed in place of the response
	hold    func()         // runs when the node has answered
	reply   proto.Message  // the node does not get the call, and the client gets this
	refusal *status.Status // likewise
	status  int            // likewise, with a page of HTML and this header
	header  http.Header
	foreign bool // the response has the ID of another call
	silent  bool // the node does not get the call, and the client no response
}

const callID = "Sealane-Call-Id"

// seenCall is a call as it reached a proxy.
type seenCall struct {
	name, from string
	header     http.Header
	at         time.Time
}

// faults decides about the calls through all proxies of a scenario. A call is named in the same way for gRPC and REST:
// publish, read, ack, nack, extend, commit, cluster, operation, apply, or else by its path.
type faults struct {
	mu    sync.Mutex
	calls map[string]int
	log   []seenCall
	rule  func(call string, n int) fault // n counts the calls of that name from 1
}

func (f *faults) set(rule func(call string, n int) fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls, f.log, f.rule = map[string]int{}, nil, rule
}

// script applies the faults to the next calls of one name.
func (f *faults) script(name string, faults ...fault) {
	f.set(func(call string, n int) fault {
		if call == name && n <= len(faults) {
			return faults[n-1]
		}
		return fault{}
	})
}

func (f *faults) count(call string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[call]
}

// seen returns the calls of one name since the rule was set.
func (f *faults) seen(name string) []seenCall {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.log), func(c seenCall) bool { return c.name != name })
}

func (f *faults) next(r *http.Request) fault {
	name := strings.ToLower(r.URL.Path[strings.LastIndexAny(r.URL.Path, "/:")+1:])
	switch {
	case name == "batch" || name == "publishstream" || name == "submit":
		name = "publish"
	case name == "getcluster":
		name = "cluster"
	case name == "operations" || name == "createoperation":
		name = "operation"
	case name == "applystream" || r.Method == http.MethodPut:
		name = "apply"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls[name]++
	f.log = append(f.log, seenCall{name, r.RemoteAddr, r.Header, time.Now()})
	return f.rule(name, f.calls[name])
}

type connectionKey struct{}

// proxy stands before one port of a node.
type proxy struct {
	target    string
	grpc      bool
	faults    *faults
	transport *http.Transport
}

func startProxy(t testing.TB, target string, grpc bool, f *faults) (address string) {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!grpc)
	protocols.SetUnencryptedHTTP2(grpc)
	p := &proxy{target, grpc, f, &http.Transport{Protocols: protocols, DisableCompression: true, MaxIdleConnsPerHost: 16}}
	server := &http.Server{Handler: p, Protocols: protocols, ConnContext: func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connectionKey{}, c)
	}}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		server.Close()
		p.transport.CloseIdleConnections()
	})
	return listener.Addr().String()
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := p.faults.next(r)
	switch {
	case f.silent:
		_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
		<-r.Context().Done()
	case f.status != 0:
		maps.Copy(w.Header(), f.header)
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(f.status)
		_, _ = io.WriteString(w, "<html>Sorry</html>")
	case f.reply != nil || f.refusal != nil:
		p.answer(w, f)
	case !p.forward(w, r, f):
		r.Context().Value(connectionKey{}).(net.Conn).Close()
	}
}

// forward reports whether the client got the whole response.
func (p *proxy) forward(w http.ResponseWriter, r *http.Request, f fault) bool {
	out := r.Clone(r.Context())
	out.URL.Scheme, out.URL.Host, out.RequestURI = "http", p.target, ""
	resp, err := p.transport.RoundTrip(out)
	if err != nil {
		return r.Context().Err() != nil
	}
	defer resp.Body.Close()
	buffer := make([]byte, 32<<10)
	n, err := resp.Body.Read(buffer) // the headers of a gRPC stream come before its first result
	if f.hold != nil {
		f.hold()
	}
	if f.drop {
		return false
	}
	trailers := resp.Header
	if resp.Header.Get("Grpc-Status") == "" {
		trailers = nil
		maps.Copy(w.Header(), resp.Header)
	}
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	if f.foreign {
		w.Header().Set(callID, "another")
	}
	w.WriteHeader(resp.StatusCode)
	for ; ; n, err = resp.Body.Read(buffer) {
		_, _ = w.Write(buffer[:n]) // the client may be gone
		_ = http.NewResponseController(w).Flush()
		if err != nil {
			break
		}
	}
	for _, header := range []http.Header{trailers, resp.Trailer} {
		for name, values := range header {
			if strings.HasPrefix(name, "Grpc-") {
				w.Header()[http.TrailerPrefix+name] = values
			}
		}
	}
	return err == io.EOF || r.Context().Err() != nil
}

// answer responds in the node's place.
func (p *proxy) answer(w http.ResponseWriter, f fault) {
	if f.foreign {
		w.Header().Set(callID, "another")
	}
	if !p.grpc {
		if f.refusal != nil {
			w.WriteHeader(runtime.HTTPStatusFromCode(f.refusal.Code()))
			f.reply = f.refusal.Proto()
		}
		_, _ = w.Write(must(protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(f.reply)))
		return
	}
	w.Header().Set("Content-Type", "application/grpc")
	if f.reply != nil {
		message := must(proto.Marshal(f.reply))
		_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...))
	}
	_ = http.NewResponseController(w).Flush()
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", strconv.Itoa(int(f.refusal.Code())))
	if f.refusal != nil {
		w.Header().Set(http.TrailerPrefix+"Grpc-Message", url.PathEscape(f.refusal.Message()))
		details := base64.RawStdEncoding.EncodeToString(must(proto.Marshal(f.refusal.Proto())))
		w.Header().Set(http.TrailerPrefix+"Grpc-Status-Details-Bin", details)
	}
}

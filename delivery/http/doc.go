// Package webhook is the HTTP adapter: one request per admission, over a connection that was in hand before the admission was written.
//
// What it is. A Target keeps connections to one URL. Each lies under a wire, which sees every request in clear, above TLS: the wire asks the send gate
// on the first byte of a request, and can stop every byte after it. Send writes one request, reads the head of the answer and classifies it by one
// table (rules.go, C.1 of REQUIREMENTS.md with DESIGN 6's change). The body of an answer is read within a size and a time bound so that the
// connection can be used again; it never changes what the head decided. A 2xx that comes while the request is still being written counts only once all of
// that was written.
//
// Over HTTP/1 the sending goroutine writes the request and reads its answer by itself (exchange.go); net/http only parses. A connection has no
// goroutine, so nobody reads an idle one: its socket is looked at before it is handed out, right before the first byte, and every second.
//
// Over HTTP/2 net/http does both. A connection carries one request at a time, so that the wire knows whose bytes it sees; its frames say what the
// library's errors hide (REFUSED_STREAM, the last stream of a GOAWAY).
//
// What it may not do. It never resends: a request is bound to one connection (over HTTP/2 an http.ClientConn, which retries nothing),
// follows no redirect and uses a proxy only as a tunnel. Secrets appear in no error, no log and no evidence.
//
// Invariants it keeps: those of package delivery; private addresses are refused on the address really dialled (behind a proxy: proxy.go).
//
// Where to start. target.go for connections, wire.go for the gate, send.go and exchange.go for one request, rules.go for what an answer means.
package webhook

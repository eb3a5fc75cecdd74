// Package h2 makes requests over one HTTP/2 connection (RFC 9113), and says exactly what became of each.
//
// net/http cannot do that once requests share a connection. It offers no way to stop one of them right before its first
// byte, and hides refused streams in private errors. Frames and header blocks are parsed by x/net/http2.
//
// A request is written by its caller's goroutine, in one write if it is small. Its headers are sent as literals: most
// values never repeat, so indexing them would cost more than it saves. The package never dials, retries or classifies.
//
// Each connection has one goroutine that reads. It never writes, since a peer that does not read could block it. What
// it has to say goes with the next request, or with a short-lived goroutine.
//
// conn.go has the life of a connection, stream.go that of a request, write.go the bytes that leave and read.go those
// that arrive.
package h2

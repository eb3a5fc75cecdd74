package testreceiver

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Answers other than a plain status. A request takes effect with Late and those after it. The last three need HTTP/1.
const (
	Down      = 1  // 503 without Retry-After, so that the sender's own schedule decides
	Dropped   = 0  // the connection ends without an answer
	Hung      = -1 // never answered
	Late      = -2 // 200, when the sender has given up or the script is replaced
	Truncated = -3 // 200, whose body ends too early
	Doubled   = -4 // 200, twice
	Dripping  = -5 // 200, a few bytes at a time
)

// Script chooses the answer to a request: a status, or a constant such as Dropped. A 503 is sent with "Retry-After: 0".
//
// A receiver calls its script for one request at a time, so a script may keep state without a lock. It must neither
// wait nor call the receiver. For a pause or a response with a body, wrap the receiver in another handler.
type Script func(Request) int

// Always gives every request the same answer.
func Always(answer int) Script {
	return func(Request) int { return answer }
}

// ByPath gives each listed path its answer, and accepts the other requests.
func ByPath(answers map[string]int) Script {
	return func(q Request) int {
		if answer, listed := answers[q.Path]; listed {
			return answer
		}
		return http.StatusOK
	}
}

// ByBody is ByPath for the bodies of requests.
func ByBody(answers map[string]int) Script {
	return func(q Request) int {
		if answer, listed := answers[string(q.Body)]; listed {
			return answer
		}
		return http.StatusOK
	}
}

// InTurn gives the answers in order, and repeats the last one.
func InTurn(answers ...int) Script {
	return func(Request) int {
		answer := answers[0]
		if len(answers) > 1 {
			answers = answers[1:]
		}
		return answer
	}
}

func respond(w http.ResponseWriter, req *http.Request, answer int, scriptChanged <-chan struct{}) {
	switch answer {
	case Down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case Dropped:
		panic(http.ErrAbortHandler)
	case Hung:
		<-req.Context().Done()
		panic(http.ErrAbortHandler) // a return would send a 200 to a sender that has closed only its own direction
	case Late:
		select {
		case <-req.Context().Done():
		case <-scriptChanged:
		}
	case Truncated:
		writeRaw(w, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf", 0)
	case Doubled:
		writeRaw(w, strings.Repeat("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", 2), 0)
	case Dripping:
		writeRaw(w, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nslow", 5*time.Millisecond)
	case http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(answer)
	default:
		w.WriteHeader(answer)
	}
}

// writeRaw bypasses net/http, and closes the connection afterwards. With a pause it writes eight bytes at a time.
// Errors are ignored, since the sender may be gone.
func writeRaw(w http.ResponseWriter, response string, pause time.Duration) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	if pause == 0 {
		_, _ = io.WriteString(conn, response)
		return
	}
	for part := range slices.Chunk([]byte(response), 8) {
		if _, err := conn.Write(part); err != nil {
			return
		}
		time.Sleep(pause)
	}
}

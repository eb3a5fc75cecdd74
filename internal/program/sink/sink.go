package sink

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Limits on the sink's memory use.
const (
	// DefaultRecords is how many records are kept in memory if Options.Records is 0. It also limits the request
	// counters of /flaky and /retry-after, one per path and webhook id, which are all reset when the limit is reached.
	DefaultRecords = 1_000_000
	// MaxBody limits the bytes that are read of a request body. A larger request gets a 413 and is recorded as
	// incomplete.
	MaxBody = 32 << 20
	// MaxPage limits the records in one response of GET /_received.
	MaxPage = 100_000
)

// Options configure a Sink.
type Options struct {
	// Records limits the records kept in memory, and 0 means DefaultRecords. With a negative value the sink keeps none
	// and only counts requests, which is fastest.
	Records int
	// RecordFile, if set, names a file to which one JSON line is appended for each request before it is answered. The
	// file remains after the sink is closed.
	RecordFile string
	// SecretsFile, if set, names a file with signing secrets of Standard Webhooks, among any other text. It is read for
	// each request, so it may be written after the sink has started.
	SecretsFile string
	// Log, if set, gets a few lines for people about each request, with its signature.
	Log io.Writer
}

// Record describes one received request. Answered is the status that the sink was about to send, or 0 if it dropped the
// connection or never responds.
type Record struct {
	Sequence  uint64    `json:"sequence"`
	WebhookID string    `json:"webhook_id"`
	Attempt   int       `json:"attempt"`
	Path      string    `json:"path"`
	Answered  int       `json:"answered"`
	Size      int       `json:"size"`
	SHA256    string    `json:"sha256"`
	At        time.Time `json:"at"`
	// Incomplete marks a request whose body was not fully received, because the client disconnected or the body is
	// larger than MaxBody. Size and SHA256 then describe the part that was read.
	Incomplete bool `json:"incomplete,omitempty"`
	// Generation is absent from the requests of a message's first generation.
	Generation int `json:"generation,omitempty"`
}

// Sink is the receiver. Make one with New.
type Sink struct {
	opt   Options
	count atomic.Uint64

	mu            sync.Mutex
	records       []Record // contiguous by Sequence
	dropped       uint64   // how many records preceded records[0]
	file          *os.File
	ended         bool               // the file is closed
	requestCounts map[requestKey]int // requests so far, for /flaky and /retry-after
	modes         sync.Map           // by path: the path whose response it gives instead
	closed        chan struct{}
	once          sync.Once
}

type requestKey struct{ path, id string }

// New returns a sink. Call Close to close its record file and end the requests that are hanging.
func New(o Options) (*Sink, error) {
	s := &Sink{opt: o, requestCounts: map[requestKey]int{}, closed: make(chan struct{})}
	s.opt.Records = cmp.Or(s.opt.Records, DefaultRecords)
	if o.RecordFile != "" {
		f, err := os.OpenFile(o.RecordFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, fmt.Errorf("sink: record file: %w", err)
		}
		s.file = f
	}
	return s, nil
}

// Close ends hanging requests and closes the record file. If the sink has a record file, later requests get a 507,
// because they cannot be recorded.
func (s *Sink) Close() error {
	s.once.Do(func() { close(s.closed) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil || s.ended {
		return nil
	}
	s.ended = true
	if err := s.file.Close(); err != nil {
		return fmt.Errorf("sink: record file: %w", err)
	}
	return nil
}

// Count is the number of requests seen, recorded or not.
func (s *Sink) Count() uint64 { return s.count.Load() }

// Records returns up to limit records from a sequence number on, or all if limit is 0, and the number of older records
// that have been dropped. next is the sequence number at which the next page begins, or 0 on the last page.
func (s *Sink) Records(from uint64, limit int) (list []Record, dropped, next uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.dropped + 1 // the sequence number of records[0]
	skip := uint64(0)
	if from > first {
		skip = min(from-first, uint64(len(s.records)))
	}
	list = s.records[skip:]
	if limit > 0 && len(list) > limit {
		list = list[:limit]
		next = list[limit-1].Sequence + 1
	}
	return slices.Clone(list), s.dropped, next
}

// SetMode makes requests to path get the response of the path as, and an empty as restores the default. Use it to
// change the behaviour of a running sink.
func (s *Sink) SetMode(path, as string) {
	if as == "" {
		s.modes.Delete(path)
	} else {
		s.modes.Store(path, as)
	}
}

// bodySummary holds the size and hash of a request body, and the error that ended reading it.
type bodySummary struct {
	size         int64
	sum          [sha256.Size]byte
	err          error
	verification string // the result of verify, or empty without Options.SecretsFile
}

// scratch holds a pooled buffer and hash for reading a request body.
type scratch struct {
	buf [32 << 10]byte
	sum hash.Hash
}

var scratches = sync.Pool{New: func() any { return &scratch{sum: sha256.New()} }}

// receive reads and discards a request body. It computes the hash only if hashed is set, since only records need it.
func receive(w http.ResponseWriter, r *http.Request, hashed bool) (got bodySummary) {
	c := scratches.Get().(*scratch)
	defer scratches.Put(c)
	c.sum.Reset()
	to := io.Discard
	if hashed {
		to = c.sum
	}
	got.size, got.err = io.CopyBuffer(to, http.MaxBytesReader(w, r.Body, MaxBody), c.buf[:])
	if hashed {
		c.sum.Sum(got.sum[:0])
	}
	return got
}

// ServeHTTP records a request and sends the response that its path selects. Paths that begin with /_ go to the admin
// endpoints, and are not recorded.
func (s *Sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/_") {
		s.admin(w, r)
		return
	}
	keeps := s.opt.Records > 0 || s.file != nil
	var body bytes.Buffer
	if s.opt.SecretsFile != "" {
		r.Body = io.NopCloser(io.TeeReader(r.Body, &body))
	}
	got := receive(w, r, keeps)
	if s.opt.SecretsFile != "" {
		got.verification = verify(s.opt.SecretsFile, r.Header, body.Bytes())
	}
	s.count.Add(1)
	id := r.Header.Get("Webhook-Id")
	var a answer
	switch {
	case got.err != nil && errors.As(got.err, new(*http.MaxBytesError)):
		a = answer{
			status: http.StatusRequestEntityTooLarge,
			text:   fmt.Sprintf("sink: the body is larger than %d bytes\n", MaxBody),
		}
	case got.err != nil:
		a = answer{status: http.StatusBadRequest, text: "sink: the body did not come whole\n"}
	default:
		a = s.choose(r.URL.Path, id, got.verification)
	}
	if s.opt.Log != nil {
		s.log(r, got)
	}
	if keeps {
		if err := s.record(r, id, got, a.status); err != nil {
			http.Error(w, err.Error(), http.StatusInsufficientStorage)
			return
		}
	}
	a.send(s, w, r)
}

// record stores a request in memory and in the record file. It is called before the response is sent.
func (s *Sink) record(r *http.Request, id string, got bodySummary, status int) error {
	attempt, err := strconv.Atoi(r.Header.Get("Sealane-Attempt"))
	if err != nil {
		attempt = 0 // the request did not come from Sealane
	}
	generation, _ := strconv.Atoi(r.Header.Get("Sealane-Generation"))
	rec := Record{
		Generation: generation,
		WebhookID:  id,
		Attempt:    attempt,
		Path:       r.URL.Path,
		Answered:   status,
		Size:       int(got.size),
		SHA256:     hex.EncodeToString(got.sum[:]),
		At:         time.Now().UTC(),
		Incomplete: got.err != nil,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rec.Sequence = s.dropped + uint64(len(s.records)) + 1
	if s.file != nil {
		line, err := json.Marshal(rec)
		if err != nil {
			return fmt.Errorf("sink: record: %w", err)
		}
		// Write the record and its newline together, so that a killed sink leaves only whole lines.
		if _, err := s.file.Write(append(line, '\n')); err != nil {
			return fmt.Errorf("sink: record file: %w", err)
		}
	}
	if s.opt.Records < 0 {
		s.dropped++
		return nil
	}
	if len(s.records) >= s.opt.Records {
		keep := len(s.records) / 2 // drop half at once, so that the cost of copying is amortized
		s.dropped += uint64(len(s.records) - keep)
		s.records = append(s.records[:0], s.records[len(s.records)-keep:]...)
	}
	s.records = append(s.records, rec)
	return nil
}

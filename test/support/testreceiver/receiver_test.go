package testreceiver

import (
	"crypto/sha256"
	"io"
	"net/http"
	"strings"
	"testing"
)

// post returns the status of a response that could be read to its end, and otherwise 0.
func post(t *testing.T, url string) int {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("body"))
	if err != nil {
		t.Error(err)
		return 0
	}
	req.Close = true
	req.Header.Set("Idempotency-Key", "msg_a-1")
	req.Header.Set("Sealane-Attempt", "2")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0
	}
	return resp.StatusCode
}

func TestAnswers(t *testing.T) {
	for _, c := range []struct {
		answer, status int
		took           bool
	}{
		{200, 200, true}, {422, 422, false}, {Dropped, 0, false},
		{Truncated, 0, true}, {Doubled, 200, true}, {Dripping, 200, true},
	} {
		r := Start(t, Always(c.answer))
		if status := post(t, r.URL+"/hook"); status != c.status {
			t.Errorf("answer %d: the sender got %d, want %d", c.answer, status, c.status)
		}
		q := r.Await(t, 1, Under("/hook"))[0]
		if q.Took() != c.took {
			t.Errorf("answer %d: took effect: %v", c.answer, q.Took())
		}
		if q.ID != "msg_a-1" || q.Attempt != 2 || q.Hash != sha256.Sum256([]byte("body")) {
			t.Errorf("answer %d: recorded as %+v", c.answer, q)
		}
	}
}

func TestNewScriptAnswersLateRequests(t *testing.T) {
	r := Start(t, ByPath(map[string]int{"/late": Late}))
	status := make(chan int)
	go func() { status <- post(t, r.URL+"/late") }()
	r.Await(t, 1, Any)
	r.SetScript(nil)
	if got := <-status; got != http.StatusOK {
		t.Errorf("the sender got %d", got)
	}
}

func TestKeepLimitsTheRecord(t *testing.T) {
	r := Start(t, nil)
	r.Keep(Nothing)
	post(t, r.URL)
	r.Keep(OnlyHashes)
	post(t, r.URL)
	if r.Count() != 2 {
		t.Errorf("counted %d of 2 requests", r.Count())
	}
	if kept := r.Requests(); len(kept) != 1 || kept[0].Body != nil {
		t.Errorf("kept %+v, want one request without its body", kept)
	}
}

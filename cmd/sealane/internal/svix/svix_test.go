package svix

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
)

// script answers each request with its next "STATUS BODY", and repeats the last. A 429 asks for a pause of a minute.
type script []string

func (s *script) RoundTrip(*http.Request) (*http.Response, error) {
	resp := &http.Response{Header: http.Header{}}
	status, body, _ := strings.Cut((*s)[0], " ")
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	if status == "429" {
		resp.Header.Set("Retry-After", "60")
	}
	resp.Status, resp.Body = status, io.NopCloser(strings.NewReader(body))
	_, err := fmt.Sscan(status, &resp.StatusCode)
	return resp, err
}

func TestListing(t *testing.T) {
	const first, last = `200 {"data": [{"id": "a"}], "iterator": "a"}`, `200 {"data": [{"id": "b"}], "done": true}`
	for name, c := range map[string]struct {
		answers script
		want    string
		takes   time.Duration
	}{
		"two pages":     {script{first, last}, "a b", 0},
		"a rate limit":  {script{first, "429", "503", last}, "a b", time.Minute + 2*firstPause},
		"a wrong token": {script{"401"}, "check the token", 0},
		"a redirect":    {script{"302"}, "302", 0},
		"a web page":    {script{"200 <html>"}, "check --url", 0},
		"no end":        {script{first}, "check --url", 0},
		"an outage":     {script{first, "429"}, "answers 429", patience},
	} {
		synctest.Test(t, func(t *testing.T) {
			from := &account{url: "http://svix.invalid", http: &http.Client{Transport: &c.answers}}
			from.waiting = func(string, time.Duration) {}
			began := time.Now()
			var got []string
			for app, err := range from.applications(t.Context(), nil) {
				if err != nil {
					got = append(got, err.Error())
					continue
				}
				got = append(got, app.ID)
			}
			if took := time.Since(began); !strings.Contains(strings.Join(got, " "), c.want) || took != c.takes {
				t.Errorf("%s: %q after %s, want %q after %s", name, got, took, c.want, c.takes)
			}
		})
	}
}

type responder func(*http.Request) (*http.Response, error)

func (r responder) RoundTrip(req *http.Request) (*http.Response, error) { return r(req) }

func TestLongWaitsAreExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notices := make(chan string)
		var notice string
		afterNotice := func(*http.Request) (*http.Response, error) {
			notice = <-notices
			header := http.Header{"Retry-After": {"600"}}
			return &http.Response{StatusCode: http.StatusTooManyRequests, Header: header, Body: http.NoBody}, nil
		}
		from := &account{url: "http://svix.invalid", http: &http.Client{Transport: responder(afterNotice)}}
		from.waiting = func(why string, _ time.Duration) { notices <- why }
		began := time.Now()
		err := from.get(t.Context(), "/", nil, nil)
		if took := time.Since(began); took != progressEvery || !strings.Contains(notice, "has not answered yet") {
			t.Errorf("the notice after %s is %q", took, notice)
		}
		if err == nil || !strings.Contains(err.Error(), "a pause of 10m0s") {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestResponseWithoutHeadersIsRefused(t *testing.T) {
	from := &account{url: "http://svix.invalid", http: &http.Client{Transport: &script{"200 {}"}}}
	if _, err := from.partsOf(t.Context(), &application{}, &endpoint{}); !errors.Is(err, errNotSvix) {
		t.Errorf("the error is %v", err)
	}
}

func TestFirstFailureIsShownAtOnce(t *testing.T) {
	var out strings.Builder
	r := newReport(&cli.App{Err: &out})
	r.waiting("first", time.Second)
	r.waiting("second", time.Second)
	if !strings.HasSuffix(out.String(), ": first\n") {
		t.Errorf("the progress is %q", out.String())
	}
}

func TestLoginInAURLBecomesAHeader(t *testing.T) {
	for _, c := range []struct {
		login   string
		headers map[string]string
		want    string
	}{
		{login: "user:p%40ss", want: "Basic dXNlcjpwQHNz"},
		{login: "key", want: "Basic a2V5Og=="},
		{login: "a:b", headers: map[string]string{"Authorization": "Bearer c"}, want: "Bearer c"},
	} {
		parts := &endpointParts{}
		parts.Secret.Key = "whsec_YQ=="
		parts.Headers.Headers = c.headers
		target, err := targetOf(&endpoint{URL: "https://" + c.login + "@example.com/a%2Fb?c#d"}, parts, &losses{})
		if err != nil || target.Url != "https://example.com/a%2Fb?c" {
			t.Fatalf("%s: %v, %v", c.login, target, err)
		}
		if got := target.SecretHeaders["Authorization"].GetValue(); got != c.want {
			t.Errorf("%s: the header is %q, want %q", c.login, got, c.want)
		}
	}
}

func TestExpiringEndpointIsSwitchedOff(t *testing.T) {
	parts := &endpointParts{}
	parts.Secret.Key = "whsec_YQ=="
	for expiry, off := range map[string]bool{`null`: false, `"2027-01-02T03:04:05Z"`: true} {
		var e endpoint
		if err := json.Unmarshal([]byte(`{"url": "https://example.com", "expiry": `+expiry+`}`), &e); err != nil {
			t.Fatal(err)
		}
		var lost losses
		d, err := destinationOf(&e, parts, "events", nil, &lost)
		if err != nil || d.GetSwitchedOff() != off || (len(lost) == 1) != off {
			t.Errorf("expiry %s gives %v with the losses %q: %v", expiry, d, lost, err)
		}
	}
}

func TestLongFilter(t *testing.T) {
	var known []string
	for i := range 100 {
		known = append(known, fmt.Sprintf("g%d.t%02d", i/50, i))
	}
	var lost losses
	got, err := filterOf(known[:70], known, &lost)
	if want := append([]string{"g0.*"}, known[50:70]...); err != nil || !slices.Equal(got, want) || len(lost) != 1 {
		t.Errorf("the filter is %v with the losses %q: %v", got, lost, err)
	}
	if got, err := filterOf(known[1:99], known, &lost); err == nil {
		t.Errorf("a filter that would select other types is moved as %v", got)
	}
}

func TestEventTypesThatDoNotFit(t *testing.T) {
	im := &importer{report: newReport(&cli.App{Err: io.Discard})}
	p := &sealanev1.Platform{}
	im.addEventType(p, &eventType{Name: "has space"})
	schema := json.RawMessage(`{"title":"` + strings.Repeat("x", 30<<10) + `"}`)
	for i := range 100 {
		im.addEventType(p, &eventType{Name: fmt.Sprint("t", i), Schemas: map[string]json.RawMessage{"1": schema}})
	}
	if got := *im.report.counts[eventTypes]; got != (counts{Moved: 100, NotMoved: 1}) || proto.Size(p) > 1<<20 {
		t.Errorf("the counts are %+v, and the definition has %d bytes", got, proto.Size(p))
	}
}

// FuzzConvert checks that whatever Svix answers becomes a definition within the limits, or is refused.
func FuzzConvert(f *testing.F) {
	f.Add(`{"id": "ep_1", "uid": "a b", "description": "x\n\u001b", "metadata": {"": "1", "sealane.io/x": "2"},
		"url": "https://u:p%40@example.com/a#b",
		"filterTypes": ["a.b"], "Secret": {"key": "whsec_YQ=="}, "schemas": {"2": {"examples": [1]}, "10": null}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var e endpoint
		var parts endpointParts
		var kind eventType
		for _, into := range []any{&e, &parts, &kind} {
			if json.Unmarshal([]byte(text), into) != nil {
				return
			}
		}
		var lost losses
		if c := catalogTypeOf(&kind, &lost); len(c.Description) > maxTypeDescription || len(c.Schema) > maxTypeDocumentSize {
			t.Errorf("the event type is too large: %v", c)
		}
		d, err := destinationOf(&e, &parts, "events", nil, &lost)
		if err != nil {
			return
		}
		if u, err := url.Parse(d.GetHttp().GetUrl()); err != nil || u.User != nil || u.Fragment != "" {
			t.Errorf("the URL is not valid: %v", d)
		}
		if len(d.GetDescription()) > catalog.MaxDescriptionBytes || len(d.Labels) >= catalog.MaxLabels ||
			len(d.Subscribe.EventTypes) > stream.MaxEventTypes || d.Labels[catalog.CustomerHeadersLabel] != "" {
			t.Errorf("the endpoint is not valid: %v", d)
		}
	})
}

func TestDescriptionKeepsItsJoiners(t *testing.T) {
	const family, persian = "👨\u200d👩\u200d👧", "می\u200cخواهم\u200f"
	for text, want := range map[string]string{
		family + " " + persian:       family + " " + persian,
		" a\n\x1b b\u2028c\u202ed\t": "a b c d",
	} {
		if got := oneLine(text, 100, &losses{}); got != want {
			t.Errorf("%+q becomes %+q, want %+q", text, got, want)
		}
	}
}

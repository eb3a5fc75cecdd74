package svix

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/base/wait"
)

// The objects of Svix's API, with the fields that an import reads. Older servers call some fields by other names.
type (
	application struct {
		ID           string            `json:"id"`
		UID          string            `json:"uid"`
		Name         string            `json:"name"`
		Metadata     map[string]string `json:"metadata"`
		ThrottleRate uint32            `json:"throttleRate"`
		RateLimit    uint32            `json:"rateLimit"`
	}
	endpoint struct {
		ID           string            `json:"id"`
		UID          string            `json:"uid"`
		URL          string            `json:"url"`
		Description  string            `json:"description"`
		Metadata     map[string]string `json:"metadata"`
		Disabled     bool              `json:"disabled"`
		EventTypes   []string          `json:"eventTypes"`
		FilterTypes  []string          `json:"filterTypes"`
		Channels     []string          `json:"channels"`
		ThrottleRate uint32            `json:"throttleRate"`
		RateLimit    uint32            `json:"rateLimit"`
		Expiry       time.Time         `json:"expiry"`
		UpdatedAt    time.Time         `json:"updatedAt"`
	}
	eventType struct {
		Name         string                     `json:"name"`
		Description  string                     `json:"description"`
		Archived     bool                       `json:"archived"`
		Deprecated   bool                       `json:"deprecated"`
		Schemas      map[string]json.RawMessage `json:"schemas"`
		FeatureFlag  string                     `json:"featureFlag"`
		FeatureFlags []string                   `json:"featureFlags"`
	}
	// endpointParts are what an endpoint has beside its own record. Each takes a request.
	endpointParts struct {
		Secret struct {
			Key string `json:"key"`
		}
		Headers struct {
			Headers   map[string]string `json:"headers"`
			Sensitive []string          `json:"sensitive"`
		}
		// transformed says why the receiver may not get the payload as it is published, or is empty.
		transformed string
		settings    []connectionSetting
		unknown     losses // the parts that Svix has refused to show

		supplied map[string]*sealanev1.SecretReference // the sensitive headers that have a value in Sealane
	}
)

const (
	pageSize = 250 // the most that Svix allows
	// maxResponseBytes bounds a response. The largest is a page of event types with their schemas.
	maxResponseBytes = 32 << 20
	requestTimeout   = time.Minute
	// A request that fails is tried again for patience, with pauses from firstPause to longestPause.
	patience     = 5 * time.Minute
	firstPause   = 200 * time.Millisecond
	longestPause = 30 * time.Second
)

// account reads one Svix account. It never changes anything there.
type account struct {
	url, token string
	http       *http.Client
	// waiting is told of each pause and each slow request, for the progress line.
	waiting func(why string, pause time.Duration)

	mu        sync.Mutex
	notBefore time.Time // a rate limit concerns the whole account, so all requests wait for it
}

// refusal is a response that another try would not change.
type refusal struct {
	path   string
	status int
}

func (r *refusal) Error() string {
	text := fmt.Sprintf("Svix answers GET %s with %d %s", r.path, r.status, http.StatusText(r.status))
	if r.status == http.StatusUnauthorized {
		text += "; check the token, and that --url is its region"
	}
	return text
}

// isGone reports whether an error says that an object does not exist, as after it was deleted during the import.
func isGone(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == http.StatusNotFound
}

// get reads the JSON at a path of the API. It waits for rate limits, and tries again after failures that may pass.
func (a *account) get(ctx context.Context, path string, query url.Values, into any) error {
	giveUp := time.Now().Add(patience)
	for pause := firstPause; ; pause = backoff.Next(pause, firstPause, longestPause) {
		if err := a.awaitTurn(ctx); err != nil {
			return err
		}
		asked, err := a.try(ctx, path, query, into)
		if _, final := errors.AsType[*refusal](err); err == nil || final || errors.Is(err, errNotSvix) {
			return err
		}
		held := max(pause, asked)
		if asked > patience {
			return fmt.Errorf("%w, and asks for a pause of %s", err, asked.Round(time.Second))
		}
		if ctx.Err() != nil || time.Now().Add(held).After(giveUp) {
			return cmp.Or(ctx.Err(), err)
		}
		a.waiting(err.Error(), held)
		a.holdFor(held)
	}
}

func (a *account) holdFor(pause time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if until := time.Now().Add(pause); until.After(a.notBefore) {
		a.notBefore = until
	}
}

func (a *account) awaitTurn(ctx context.Context) error {
	for {
		a.mu.Lock()
		left := time.Until(a.notBefore)
		a.mu.Unlock()
		if left <= 0 {
			return ctx.Err()
		}
		if err := wait.Pause(ctx, left); err != nil {
			return err
		}
	}
}

var errNotSvix = errors.New("the response is not one of Svix's API; check --url")

// try makes one request. asked is the pause that the response asks for.
func (a *account) try(ctx context.Context, path string, query url.Values, into any) (asked time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	slow := time.AfterFunc(progressEvery, func() {
		a.waiting("GET "+path+": Svix has not answered yet", requestTimeout-progressEvery)
	})
	defer slow.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.url+path+"?"+query.Encode(), nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	resp, err := a.http.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	switch status := resp.StatusCode; {
	case status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented:
		return retryAfter(resp.Header), fmt.Errorf("GET %s: Svix answers %s", path, resp.Status)
	case status != http.StatusOK:
		return 0, &refusal{path: path, status: status}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return 0, err
	}
	if json.Unmarshal(body, into) != nil { // the error could quote a secret
		return 0, fmt.Errorf("GET %s: %w", path, errNotSvix)
	}
	return 0, nil
}

func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return time.Until(at)
	}
	return 0
}

// list yields the objects of all pages of a listing. It ends after an error.
func list[T any](ctx context.Context, a *account, path string, query url.Values) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		query.Set("limit", strconv.Itoa(pageSize))
		for {
			var page struct {
				Data     []T    `json:"data"`
				Iterator string `json:"iterator"`
				Done     bool   `json:"done"`
			}
			err := a.get(ctx, path, query, &page)
			if err == nil && !page.Done && (page.Iterator == "" || page.Iterator == query.Get("iterator")) {
				err = fmt.Errorf("GET %s: %w", path, errNotSvix) // the listing would never end
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page.Data {
				if !yield(&page.Data[i], nil) {
					return
				}
			}
			if page.Done {
				return
			}
			query.Set("iterator", page.Iterator)
		}
	}
}

func (a *account) eventTypes(ctx context.Context) iter.Seq2[*eventType, error] {
	query := url.Values{"with_content": {"true"}, "include_archived": {"true"}}
	return list[eventType](ctx, a, "/api/v1/event-type", query)
}

// applications yields the named applications, or all if none is named.
func (a *account) applications(ctx context.Context, named []string) iter.Seq2[*application, error] {
	if len(named) == 0 {
		return list[application](ctx, a, "/api/v1/app", url.Values{})
	}
	return func(yield func(*application, error) bool) {
		for _, id := range named {
			app := &application{ID: id}
			if err := a.get(ctx, applicationPath(id), nil, app); !yield(app, err) {
				return
			}
		}
	}
}

func applicationPath(id string) string { return "/api/v1/app/" + url.PathEscape(id) }

func (a *account) endpoints(ctx context.Context, app *application) iter.Seq2[*endpoint, error] {
	return list[endpoint](ctx, a, applicationPath(app.ID)+"/endpoint", url.Values{})
}

func (a *account) partsOf(ctx context.Context, app *application, e *endpoint) (*endpointParts, error) {
	path := applicationPath(app.ID) + "/endpoint/" + url.PathEscape(e.ID)
	parts := &endpointParts{}
	if err := a.get(ctx, path+"/secret", nil, &parts.Secret); err != nil {
		return nil, err
	}
	if err := a.get(ctx, path+"/headers", nil, &parts.Headers); err != nil {
		return nil, err
	}
	// Svix sends both fields even if they are empty. Taking their absence for no headers would remove credentials.
	if parts.Headers.Headers == nil && parts.Headers.Sensitive == nil {
		return nil, fmt.Errorf("GET %s/headers: %w", path, errNotSvix)
	}
	var transformation struct {
		Enabled bool `json:"enabled"`
	}
	hidden, err := tolerate(a.get(ctx, path+"/transformation", nil, &transformation))
	switch {
	case err != nil:
		return nil, err
	case hidden != nil:
		parts.transformed = "Svix does not say whether it has a transformation"
	case transformation.Enabled:
		parts.transformed = "its transformation is not moved"
	}
	return parts, a.readSettings(ctx, path, parts)
}

package testapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// REST is the HTTP port of a node. Its methods return errors, and may be called from any goroutine.
type REST struct {
	URL    string // without a path
	Client *http.Client
}

// Response is a response that was read to its end.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do makes a request, and returns the response whatever its status. The header is names and values in turn.
func (r REST) Do(ctx context.Context, method, path string, body io.Reader, header ...string) (Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, r.URL+path, body)
	if err != nil {
		return Response{}, err
	}
	for pair := range slices.Chunk(header, 2) {
		request.Header.Add(pair[0], pair[1])
	}
	response, err := r.Client.Do(request)
	if err != nil {
		return Response{}, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return Response{response.StatusCode, response.Header, text}, err
}

// Call sends JSON, and returns the body of the response. A status other than 200 is an error.
func (r REST) Call(ctx context.Context, method, path, body string, header ...string) (string, error) {
	header = append([]string{"Content-Type", "application/json"}, header...)
	response, err := r.Do(ctx, method, path, strings.NewReader(body), header...)
	if err == nil && response.Status != http.StatusOK {
		err = fmt.Errorf("%s %s%s: status %d: %s", method, r.URL, path, response.Status, response.Body)
	}
	return string(response.Body), err
}

// Metrics is the values of a scrape by their series, which is a name followed by its labels.
type Metrics map[string]float64

// Metrics scrapes the node.
func (r REST) Metrics(ctx context.Context) (Metrics, error) {
	scrape, err := r.Call(ctx, http.MethodGet, "/metrics", "")
	if err != nil {
		return nil, err
	}
	metrics := Metrics{}
	for line := range strings.Lines(scrape) {
		last := strings.LastIndexByte(line, ' ') // the value of a label may have spaces too
		if last < 0 || line[0] == '#' {
			continue
		}
		metrics[line[:last]], err = strconv.ParseFloat(strings.TrimSpace(line[last:]), 64)
		if err != nil {
			return nil, fmt.Errorf("metric %q: %w", line, err)
		}
	}
	return metrics, nil
}

// ByName sums each metric over its labels.
func (m Metrics) ByName() map[string]float64 {
	sums := map[string]float64{}
	for series, value := range m {
		name, _, _ := strings.Cut(series, "{")
		sums[name] += value
	}
	return sums
}

// Sum adds up the series that begin with a prefix, and reports whether there is one.
func (m Metrics) Sum(prefix string) (sum float64, found bool) {
	for series, value := range m {
		if strings.HasPrefix(series, prefix) {
			sum += value
			found = true
		}
	}
	return sum, found
}

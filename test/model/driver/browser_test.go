package driver

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/sealane/sealane/test/support/chromium"
	"github.com/sealane/sealane/test/support/testwait"
)

//go:embed testdata/tables.js
var tablesScript string

// table has the text of each cell by the name of its row and the title of its column.
type table map[string]map[string]string

// browser shows the pages of simulated nodes in a real browser. Its channels are made outside the simulation, so fake
// time stands still while the story waits for them, and the pages show the moment that the model describes.
type browser struct {
	visits   chan visit
	requests chan func(node http.Handler)
	shown    chan shown
}

type visit struct {
	path string
	key  string // for the console
	now  time.Time
}

type shown struct {
	table table
	err   error
}

func startBrowser(t *testing.T) *browser {
	first, stop := chromium.Start(t)
	t.Cleanup(stop)
	b := &browser{visits: make(chan visit), requests: make(chan func(http.Handler)), shown: make(chan shown)}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	t.Cleanup(func() { close(b.visits) })
	go func() {
		for v := range b.visits {
			table, err := v.read(first, server.URL)
			b.shown <- shown{table, err}
		}
	}()
	return b
}

// ServeHTTP has a request answered inside the simulation, which must not touch a real connection.
func (b *browser) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the tab may have been closed
	answer, done := httptest.NewRecorder(), make(chan struct{})
	serve := func(node http.Handler) {
		defer close(done)
		inner := httptest.NewRequest(r.Method, r.RequestURI, bytes.NewReader(body))
		inner.Header = r.Header
		node.ServeHTTP(answer, inner)
	}
	select {
	case b.requests <- serve:
		<-done
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w) // a short body shows in the page
	case <-r.Context().Done():
	}
}

// show returns the tables of a page. It is called inside the simulation.
func (b *browser) show(node http.Handler, v visit) (table, error) {
	b.visits <- v
	for {
		select {
		case serve := <-b.requests:
			serve(node)
		case s := <-b.shown:
			return s.table, s.err
		}
	}
}

func (v visit) read(first context.Context, origin string) (table, error) {
	tab, closeTab := chromedp.NewContext(first)
	defer closeTab()
	tab, cancel := context.WithTimeout(tab, testwait.Limit)
	defer cancel()
	script := fmt.Sprintf("%s\nprepare(%q, %d);", tablesScript, v.key, v.now.UnixMilli())
	if _, err := chromedp.Call(tab, page.AddScriptToEvaluateOnNewDocument,
		page.AddScriptToEvaluateOnNewDocumentParams{Source: script}); err != nil {
		return nil, err
	}
	if err := chromedp.Do(tab, chromedp.Navigate(origin+v.path)); err != nil {
		return nil, err
	}
	return chromedp.Run(tab, chromedp.Evaluate[table]("readTables()", chromedp.EvalAwaitPromise))
}

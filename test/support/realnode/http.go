package realnode

import (
	"net/http"
	"testing"

	"github.com/sealane/sealane/test/support/testapi"
)

// HTTP makes a request that must be answered with status 200, and returns the response's body.
func HTTP(t testing.TB, method, url, body string) string {
	t.Helper()
	text, err := rest(url).Call(t.Context(), method, "", body)
	check(t, err)
	return text
}

// rest keeps no idle connection, which would be stale after a restart.
func rest(url string) testapi.REST {
	return testapi.REST{URL: url, Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
}

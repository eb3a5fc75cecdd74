package webservers

import (
	"net/http"
	"testing"

	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

const backlog = 600

// disturb sends a backlog to a server, and reloads or restarts the server after a third of it.
func disturb(t *testing.T, scheme string, start func(*site) *server, action func(*server)) tally {
	s := newSite(t, scheme)
	running := start(s)
	s.sendBacklog(backlog)
	s.awaitHandled(backlog / 3)
	action(running)
	return s.settle()
}

// testProxyReload: a reload closes the idle connections while requests are on their way.
//
// A request that arrives between the server's last read and its close has no proof. How many do depends on how busy the
// machine is, so this test keeps the requests in transit. TestOnlyRequestsWithoutProofAreHeld does not.
func testProxyReload(t *testing.T, start func(*site) *server) {
	reload := func(s *server) { s.site.link.keepInTransit(s.site.t, s.reload) }
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			got := disturb(t, scheme, start, reload)
			if got.Held > 2 {
				t.Errorf("%d messages are held", got.Held)
			}
			if got.Crossed == 0 {
				t.Error("no request has crossed a close")
			}
		})
	}
}

func TestNginxReload(t *testing.T) { testProxyReload(t, nginx) }

func TestHAProxyReload(t *testing.T) {
	testscale.Nightly(t)
	testProxyReload(t, haproxy)
}

// TestOnlyRequestsWithoutProofAreHeld has no limit on the held messages, because these servers end requests that they
// have received. settle compares each attempt with the packets instead.
func TestOnlyRequestsWithoutProofAreHeld(t *testing.T) {
	testscale.Nightly(t)
	for name, c := range map[string]struct {
		start  func(*site) *server
		action func(*server)
	}{
		"nginx reloads":     {nginx, (*server).reload},
		"HAProxy reloads":   {haproxy, (*server).reload},
		"nginx restarts":    {nginx, (*server).restart},
		"HAProxy restarts":  {haproxy, (*server).restart},
		"Apache reloads":    {apache, (*server).reload},
		"Apache restarts":   {apache, (*server).restart},
		"php-fpm restarts":  {phpFPM, (*server).restart},
		"gunicorn reloads":  {gunicorn, (*server).reload},
		"gunicorn restarts": {gunicorn, (*server).restart},
		"uWSGI reloads":     {uwsgi, (*server).reload},
		"uWSGI restarts":    {uwsgi, (*server).restart},
		"Node restarts":     {nodeJS, (*server).restart},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disturb(t, "http", c.start, c.action)
		})
	}
}

// TestUWSGIClosesAfterEachResponse: uWSGI does not announce the close, which follows the application's clean-up.
func TestUWSGIClosesAfterEachResponse(t *testing.T) {
	testscale.Nightly(t)
	s := newSite(t, "http")
	uwsgi(s)
	s.sendBacklog(500)
	got := s.settle()
	if got.Held > 3 {
		t.Errorf("%d messages are held", got.Held)
	}
	// Each of the lane's 32 connections may get a second request before the first close is seen.
	if got.Crossed > 32+3 {
		t.Errorf("%d requests were sent on a used connection", got.Crossed)
	}
}

// TestPHPReloadEndsRunningScripts: Apache answers 503 for a script that has had its effect. The audit fails if such an
// attempt is NOT_PUBLISHED.
func TestPHPReloadEndsRunningScripts(t *testing.T) {
	testscale.Nightly(t)
	s := newSite(t, "http")
	fpm := phpFPM(s)
	seen := 0
	s.receiver.SetScript(func(testreceiver.Request) int {
		seen++
		switch seen {
		case 1:
			return http.StatusServiceUnavailable
		case backlog / 3:
			return testreceiver.Late // this script is certain to be running at the reload
		}
		return http.StatusOK
	})
	s.sendBacklog(backlog)
	s.awaitHandled(backlog / 3)
	fpm.reload()
	got := s.settle()
	if got.Gateway == 0 || got.HeldHandled == 0 {
		t.Error("no script that the reload has ended is held")
	}
	if got.Refused != 1 {
		t.Errorf("%d attempts have a 503 that is retried; want only the application's own", got.Refused)
	}
}

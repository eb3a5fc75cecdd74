package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
)

// WebhookIDMark is the placeholder in a probe's URL that is replaced with the message's webhook ID.
const WebhookIDMark = "{webhook_id}"

// Probe describes how to ask a receiver whether it has a message: by a GET request whose status gives the answer.
type Probe struct {
	URL           string // http or https, with WebhookIDMark in its path or query
	Found, Absent []int  // statuses from 200 to 599; any status not listed is inconclusive
	Rules         policy.Probe
}

// classRedirect and classUnnamed are the error classes of probe responses that say nothing about the message. A probe
// can also fail with the classes of egress and oauth, classBuild, classTimeout, classRenegotiation and classGarbled.
const (
	classRedirect = "PROBE_REDIRECT"
	classUnnamed  = "PROBE_STATUS_NOT_NAMED"
)

// checkProbe returns every problem of a probe's description.
func checkProbe(p *Probe) []error {
	var errs []error
	_, problems := checkURL(p.URL)
	for _, err := range problems {
		errs = append(errs, fmt.Errorf("probe.%w", err))
	}
	if !strings.Contains(p.URL, WebhookIDMark) {
		errs = append(errs, errors.New("probe.url: must have "+WebhookIDMark+" in its path or query"))
	}
	if len(p.Found) == 0 {
		errs = append(errs, errors.New("probe.found: needs at least one status"))
	}
	for _, s := range append(slices.Clone(p.Found), p.Absent...) {
		if s < 200 || s > 599 {
			errs = append(errs, fmt.Errorf("probe: status %d is not from 200 to 599", s))
		}
	}
	return errs
}

// Probes returns the rules for what a probe's answer proves, or false if the destination defines no probe.
func (t *Target) Probes() (policy.Probe, bool) {
	if t.spec.Probe == nil {
		return policy.Probe{}, false
	}
	return t.spec.Probe.Rules, true
}

// Probe asks the receiver for a message, once. The request is not signed: a signed request without a body could be
// taken for a delivery.
func (t *Target) Probe(ctx context.Context, r *delivery.Request, _ []delivery.UnknownAttempt) delivery.Finding {
	if t.spec.Probe == nil {
		return delivery.Finding{ErrorClass: classBuild, Detail: "the destination describes no probe"}
	}
	id := url.PathEscape(t.spec.WebhookID(r))
	got, err := t.ask(ctx, http.MethodGet, strings.ReplaceAll(t.spec.Probe.URL, WebhookIDMark, id))
	found := delivery.Finding{Status: got.status, RemoteAddr: got.remote}
	if f, ok := errors.AsType[*delivery.ConnectError](err); ok {
		found.ErrorClass = f.Class
		found.Detail = f.Detail
	} else {
		found.Answer, found.ErrorClass = t.spec.Probe.read(got.status)
	}
	return found
}

// read maps the status of a probe's response to an answer, with an error class if the answer is inconclusive.
func (p *Probe) read(status int) (policy.ProbeAnswer, string) {
	switch {
	case slices.Contains(p.Found, status):
		return policy.ProbeFound, ""
	case slices.Contains(p.Absent, status):
		return policy.ProbeAbsent, ""
	case status >= 300 && status <= 399:
		return policy.ProbeOther, classRedirect
	}
	return policy.ProbeOther, classUnnamed
}

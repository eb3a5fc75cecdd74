package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/policy"
)

// HealthCheck returns the kind of check that CheckHealth makes.
func (t *Target) HealthCheck() delivery.HealthCheck {
	switch {
	case t.spec.HealthURL != "":
		return delivery.DefinedCheck
	case t.spec.API != nil:
		return delivery.NoCheck
	}
	return delivery.HarmlessRequest
}

// CheckHealth sends one GET to the URL of the destination's health check, which must return a 2xx. Without such a URL it
// sends OPTIONS to the destination's own. The error is a *delivery.ConnectError.
func (t *Target) CheckHealth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sideTimeout)
	defer cancel()
	if t.spec.HealthURL == "" {
		return t.askOptions(ctx)
	}
	got, err := t.ask(ctx, http.MethodGet, t.spec.HealthURL)
	if f, ok := errors.AsType[*delivery.ConnectError](err); ok {
		return egress.During("health check", egress.ClassHealth, f)
	}
	if got.status/100 != 2 {
		return egress.Failure(egress.ClassHealth, fmt.Sprint("health check: status ", got.status), nil)
	}
	return nil
}

// askOptions returns an error if an OPTIONS request gets no response, or one that would leave a message uncertain. A
// refusal passes, since it shows that the request has come past any gateway.
func (t *Target) askOptions(ctx context.Context) error {
	const step = "OPTIONS request"
	got, err := t.ask(ctx, http.MethodOptions, t.spec.URL)
	if f, ok := errors.AsType[*delivery.ConnectError](err); ok {
		return egress.During(step, f.Class, f)
	}
	o := classifyHead(got.status, nil, &t.spec, true, t.a.opt.Now())
	_, overridden := t.spec.StatusRules[got.status]
	unknown := o.SideEffect == policy.Unknown || got.gatewayPage && !overridden
	// Many servers refuse a method with 501, which strict verdicts would count as unknown.
	if unknown && got.status != http.StatusNotImplemented {
		return egress.Failure(o.Evidence.ErrorClass, fmt.Sprint(step, ": status ", got.status), nil)
	}
	return nil
}

package brokerkind

import (
	"cmp"
	"math"
	"regexp"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/grpc"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/policy"
)

type grpcTarget struct{ *sealanev1.GrpcTarget }

var methodName = regexp.MustCompile(`^/\w+(\.\w+)*/\w+$`)

// checkMethod validates a gRPC method name, and returns it with the leading slash that tools often leave out.
func checkMethod(c *request.Checker, field, name string) string {
	if name != "" {
		name = "/" + strings.TrimPrefix(name, "/")
	}
	checkName(c, field, name, methodName, "be /package.Service/Method")
	return name
}

func (t grpcTarget) check(c *request.Checker) {
	checkAddress(c, "grpc.address", t.Address)
	t.Method = checkMethod(c, "grpc.method", t.Method)
	t.Timeout = durationOr(c, "grpc.timeout", t.Timeout, catalog.DefaultTimeout)
	t.MaxRequestBytes = cmp.Or(t.MaxRequestBytes, grpc.DefaultMaxRequestBytes)
	s := t.Status
	if s == nil {
		return
	}
	s.Method = checkMethod(c, "grpc.status.method", s.Method)
	if s.Method != "" && s.Method == t.Method {
		c.Fail("grpc.status.method", "must not be grpc.method: asking would deliver")
	}
	s.InFlightBound = durationOr(c, "grpc.status.in_flight_bound", s.InFlightBound, policy.DefaultInFlightBound)
	if d := s.InFlightBound.AsDuration(); d < time.Millisecond || d > policy.MaxInFlightBound {
		c.Fail("grpc.status.in_flight_bound", "must be from 1ms to %s", policy.MaxInFlightBound)
	}
}

func (t grpcTarget) Key() string { return "grpc://" + t.Address + t.Method }

func (t grpcTarget) logins() []field { return []field{{name: "token", ref: t.Token}} }

func (t grpcTarget) usesTLS() bool { return t.Tls != nil }

func (t grpcTarget) takeCredentials(newer *sealanev1.Destination) {
	t.Tls = newer.GetGrpc().Tls
	t.Token = newer.GetGrpc().Token
	t.Status = newer.GetGrpc().Status // the probe is often added when messages are already uncertain
}

func (t grpcTarget) open(o *opening) delivery.Target {
	return grpc.Open(o.Network, grpc.Spec{
		Address:                  t.Address,
		Method:                   t.Method,
		TLS:                      o.tls(),
		Token:                    o.secret(t.Token),
		MaxRequestBytes:          int(min(t.MaxRequestBytes, math.MaxInt32)),
		AlreadyExistsIsDelivered: t.AlreadyExistsIsDelivered,
		StatusMethod:             t.Status.GetMethod(),
		StatusProves: policy.Probe{
			AbsentIsAuthoritative: t.Status.GetAbsentIsAuthoritative(),
			InFlightBound:         t.Status.GetInFlightBound().AsDuration(),
		},
	})
}

package frontend

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/metricstest"
)

// A panic becomes an error response and a log line, and does not end the process. The node's own failures are logged
// with their cause; the client's are not logged.
func TestGuard(t *testing.T) {
	security, err := auth.Open(&config.Config{TrustLocalUsers: true}) // the calls come through no socket
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		handler func() error
		code    codes.Code
		logged  string // at level error; empty: nothing
	}{
		{"fine", func() error { return nil }, codes.OK, ""},
		{"panic", func() error { panic("boom") }, codes.Internal, "boom"},
		{"corruption", func() error { return apierr.Response(fmt.Errorf("%w: table 7", storage.ErrCorrupt)) }, codes.DataLoss, "table 7"},
		{"refused", func() error { return apierr.Response(record.ErrTooLate) }, codes.FailedPrecondition, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var log bytes.Buffer
			m := &metrics.Metrics{}
			m.Register(prometheus.NewRegistry())
			g := &guard{log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})), metrics: m, security: security}
			g.bugs = func(work string, err error, attrs ...any) { bug.Log(g.log, work, err, attrs...) }
			const method = sealanev1.ClusterService_GetCluster_FullMethodName
			call := &admitted{ctx: t.Context()}
			err := g.stream(nil, call, &grpc.StreamServerInfo{FullMethod: method}, func(any, grpc.ServerStream) error { return c.handler() })
			if status.Code(err) != c.code {
				t.Fatal(err)
			}
			if st := status.Convert(err); c.logged != "" && strings.Contains(st.Message(), c.logged) {
				t.Errorf("the client gets %q", st.Message())
			}
			if got := log.String(); (got != "") != (c.logged != "") || !strings.Contains(got, c.logged) {
				t.Errorf("logged %q", got)
			}
			if metricstest.Value(t, m.Calls.WithLabelValues("grpc", method, c.code.String())) != 1 {
				t.Error("not counted")
			}
		})
	}
}

// The API's size limits are never laxer than the shard's.
func TestDoorLimitsAreTheShards(t *testing.T) {
	if request.MaxBatchBytes < record.MaxPayloadBytes || config.HardPayloadBytes != record.MaxPayloadBytes || maxRequestBytes < record.MaxPayloadBytes+record.MaxAttributeBytes {
		t.Fatal("a permitted payload does not pass the door")
	}
}

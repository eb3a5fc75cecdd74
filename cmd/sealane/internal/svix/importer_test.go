package svix

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testapi"
)

// abortingNode aborts the import while it creates a namespace.
type abortingNode struct {
	sealanev1.UnimplementedAccessServiceServer
	abort func()
}

func (abortingNode) GetNamespace(
	context.Context, *sealanev1.GetNamespaceRequest,
) (*sealanev1.GetNamespaceResponse, error) {
	return nil, status.Error(codes.NotFound, "no such namespace")
}

func (n abortingNode) CreateNamespace(
	_ context.Context, r *sealanev1.CreateNamespaceRequest,
) (*sealanev1.CreateNamespaceResponse, error) {
	n.abort()
	return &sealanev1.CreateNamespaceResponse{Namespace: &sealanev1.Namespace{Name: r.GetName()}}, nil
}

func TestAbortedImportCountsWhatItHasMoved(t *testing.T) {
	ctx, abort := context.WithCancel(t.Context())
	defer abort()
	node := grpc.NewServer()
	sealanev1.RegisterAccessServiceServer(node, abortingNode{abort: abort})
	c, err := client.Dial(testapi.Serve(t, node), client.Options{FailFast: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	from := &account{http: &http.Client{Transport: &script{`200 {"data": [], "done": true}`}}}
	im := &importer{from: from, to: c, a: &cli.App{Timeout: time.Minute}, report: newReport(&cli.App{Err: io.Discard})}
	err = im.moveApplication(ctx, &application{ID: "acme"}, &sealanev1.CreateNamespaceRequest{Name: "acme"}, nil)
	if got := im.report.counts[applications].Moved; got != 1 {
		t.Errorf("%d applications count as moved, want 1; the error is %v", got, err)
	}
}

func TestProgressCountsInWords(t *testing.T) {
	var shown strings.Builder
	r := newReport(&cli.App{Err: &shown})
	r.add(applications, moved, "application acme", nil)
	r.waiting("503", time.Second)
	if want := "1 application and 0 endpoints so far"; !strings.Contains(shown.String(), want) {
		t.Errorf("got %q, want %q", &shown, want)
	}
}

// recordingNode keeps the request of the latest apply.
type recordingNode struct {
	sealanev1.UnimplementedDestinationServiceServer
	applied atomic.Pointer[sealanev1.ApplyDestinationRequest]
}

func (n *recordingNode) ApplyDestination(
	_ context.Context, r *sealanev1.ApplyDestinationRequest,
) (*sealanev1.ApplyDestinationResponse, error) {
	n.applied.Store(r)
	return &sealanev1.ApplyDestinationResponse{}, nil
}

func TestEndpointWithATransformationIsPaused(t *testing.T) {
	node, server := &recordingNode{}, grpc.NewServer()
	sealanev1.RegisterDestinationServiceServer(server, node)
	c, err := client.Dial(testapi.Serve(t, server), client.Options{FailFast: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for transformation, want := range map[string]bool{
		`200 {"enabled": true}`: true, "403": true, `200 {"enabled": false}`: false, "404": false,
	} {
		answers := &script{`200 {"key": "whsec_YQ=="}`, `200 {"headers": {}}`, transformation, "404"}
		im := &importer{from: &account{http: &http.Client{Transport: answers}}, a: &cli.App{Timeout: time.Minute}}
		acme := &customer{importer: im, app: &application{ID: "acme"}, client: c}
		var lost losses
		if _, err := acme.ensureEndpoint(t.Context(), &endpoint{ID: "ep_1", URL: "https://a.test"}, &lost); err != nil {
			t.Fatal(err)
		}
		if got := node.applied.Load().GetPaused(); got != want {
			t.Errorf("after %s, paused is %t", transformation, got)
		}
		if says := len(lost) == 1 && strings.Contains(lost[0], "so it is paused"); says != want {
			t.Errorf("after %s, the result says %q", transformation, lost)
		}
	}
}

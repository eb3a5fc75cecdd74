package main

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestUsageAndHours(t *testing.T) {
	_, receiver := startSink(t)
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "namespace create acme --reason cus-17 --description =1+1 --label account=@home")
	mustRun(t, addr, "{name: hook, http: {url: 'http://"+receiver+"/ok'}}", "destination apply -f - --namespace acme")
	mustRun(t, addr, "", "message submit hook --payload 12345 --namespace acme")
	testwait.Until(t, "the delivery is counted", func() bool {
		hours := mustRun(t, addr, "", "destination history hook --namespace acme --since 7d --total -o csv")
		return strings.Contains(hours, ",100.0%,1,0,0,0,0,1,0,0,0,")
	})

	says("usage --since 30d --namespace acme -o CSV", ",1,5,0,0,1,5,COMPLETE,yes,'=1+1,cus-17,", true)
	says("usage --all-namespaces --label-column account -o csv", ",'@home,\ndefault,", true)
	says("usage -o csv", "\ufeff", false)
	says("usage -o csv --bom", "\ufeffnamespace,", true)
	says("destination history hook --namespace acme -o csv --bom", "\ufeffstart,", true)
	says("usage --label account -o json", `"description": "=1+1"`, true)
	says("usage --name-prefix ac", "default", false)
	says("usage --label plan=none", "was searched", false)
	says("usage", "acme", false)
	says("usage --month 2024-02 -o csv", "default,2024-02-01,2024-02-29,0,0,0,0,0,0,COMPLETE,no", true)
	says("usage --since 2024-12-30 --until 2025-01-01 --by-day", "2024-12-31", true)
	says("usage --since 2024-12-30 --until 2025-01-01 --by-day", "2025-01-01", false)

	says("usage --since 2025-01-01T00:00:00+02:00 --until 2025-02-01T00:00:00+02:00 --by-day", "2025-01-31", false)
	says("usage --since 30d", "warning", false)
	says("usage --month 2024-02", "warning", false)
	says("usage --all-namespaces --label-column acount", `no row has the label "acount"`, true)
	says("usage --all-namespaces --label-column account", "warning", false)
	says("usage --all-namespaces --label-column account -o json", "warning", false)
	says("namespace delete acme --dry-run", "unless it is restored within 168h", true)
	mustRun(t, addr, "", "namespace delete acme --now --yes --reason left")
	says("usage --name-prefix ac --label-column account -o csv", ",label:account,deleted\nacme,", true)
	says("usage --name-prefix ac --label-column account -o csv", ",'@home,20", true)

	for line, want := range map[string]string{
		"usage --month 2024-13":                   "like 2026-09",
		"usage --since=":                          "since is empty",
		"usage --name-prefix=":                    "name-prefix is empty",
		"destination history hook --until=":       "until is empty",
		"usage --month=":                          "month is empty",
		"usage --month 2024-02 --since 1d":        "month excludes",
		"usage --all-namespaces --namespace acme": "namespace excludes",
		"usage --since 600d":                      "the limit is 500",
		"usage --bom":                             "bom needs --output csv",
		"usage -o yaml":                           "table, json or csv",
		"overview -o csv":                         "table or json",
		"destination history orders:workers":      "names a consumer group",
		"destination history nothing":             "not found",
	} {
		_, errOut, code := command(addr, "", strings.Fields(line)...)
		if code == cli.ExitDone || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit %d, want an error with %q:\n%s", line, code, want, errOut)
		}
	}
}

type failingSecondPage struct {
	sealanev1.UnimplementedQueryServiceServer
}

func (failingSecondPage) ListHistories(
	_ context.Context, m *sealanev1.ListHistoriesRequest,
) (*sealanev1.ListHistoriesResponse, error) {
	if m.GetPageToken() != "" {
		return nil, status.Error(codes.Internal, "the second page failed")
	}
	return &sealanev1.ListHistoriesResponse{Histories: []*sealanev1.History{{Namespace: "acme"}}, NextPageToken: "2"}, nil
}

func TestUsagePrintsNoPartOfAReport(t *testing.T) {
	node := grpc.NewServer()
	sealanev1.RegisterQueryServiceServer(node, failingSecondPage{})
	out, errOut, code := command(testapi.Serve(t, node), "", "usage", "--all-namespaces", "-o", "csv")
	if code == cli.ExitDone || out != "" || !strings.Contains(errOut, "the second page failed") {
		t.Errorf("exit %d with the output %q and the error %q", code, out, errOut)
	}
}

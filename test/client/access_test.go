package client_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestCreateAPIKeySurvivesALostResponse(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{}, &sealanev1.Subscription{})
	next := codes.Unavailable
	c := r.lossyClient(sealanev1.AccessService_CreateApiKey_FullMethodName, func() (code codes.Code) {
		code, next = next, codes.OK
		return code
	})
	resp, err := c.CreateAPIKey(r.ctx, &sealanev1.CreateApiKeyRequest{Name: "a", Roles: []string{"reader"}, Reason: "test"})
	must(t, err)
	var found []string
	for k, err := range c.APIKeys(r.ctx, "") {
		must(t, err)
		found = append(found, k.GetId())
	}
	if !resp.GetUnchanged() || !strings.HasPrefix(resp.GetKey(), "slk_") || len(found) != 1 || !strings.Contains(resp.GetKey(), found[0]) {
		t.Errorf("%v; the cluster has %v", resp, found)
	}
}

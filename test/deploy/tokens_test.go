package deploy

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// tokenOf asks for the token that a pod of a service account would get.
func (k *controlPlane) tokenOf(account string, audiences ...string) string {
	var answer struct{ Status struct{ Token string } }
	body := fmt.Sprintf(`{"spec": {"audiences": %s}}`, must(json.Marshal(audiences)))
	testwait.NoError(k.t, "a token of "+account, func() error {
		return k.call("POST", "/api/v1/namespaces/default/serviceaccounts/"+account+"/token", body, &answer)
	})
	return answer.Status.Token
}

// serviceAccountSubmits trusts the control plane in each way of the manual: by discovery or by the URL of its keys,
// both with what the chart mounts, and by a file of keys.
func (k *controlPlane) serviceAccountSubmits() {
	t := testnode.OnSockets(k.t)
	output(k.t, k.helm("install", "sealane", chart, "--set", "image=v1,serviceAccountTokens=true"))
	t.Must(k.call("POST", "/api/v1/namespaces/default/serviceaccounts", `{"metadata": {"name": "api"}}`, nil))
	keys := output(k.t, exec.Command(k.bin+"/kubectl", "--kubeconfig", k.dir+"/config", "get", "--raw", "/openid/v1/jwks"))
	mounted := fmt.Sprintf("ca_file: %s/apiserver.crt, discovery_token_file: %s", k.dir, k.file("own-token", k.tokenOf("default")))
	for _, source := range []string{
		mounted,
		fmt.Sprintf(`%s, jwks_url: "https://%s/openid/v1/jwks"`, mounted, k.address),
		"jwks_file: " + k.file("keys.json", keys),
	} {
		files := t.NewCredentials(testnode.Admin)
		files.AddPrincipals(`issuers: [{name: kubernetes, issuer: "https://%s", audience: sealane, %s,
  rules: [{match: {sub: "system:serviceaccount:default:api"}, roles: submitter}]}]`, k.address, source)
		node, receiver := t.StartNode(files.Configure), testreceiver.Start(t, nil)
		admin := t.Client(node.GRPCAddr(), client.Options{TLS: files.TLS(), APIKey: files.Keys["admin"].Text})
		must(admin.Destinations().ApplyDestination(t.Context(), &sealanev1.ApplyDestinationRequest{
			Destination: &sealanev1.Destination{Name: "hook", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: receiver.URL}}},
		}))
		for want, token := range map[string]string{
			"<nil>": k.tokenOf("api", "sealane"), "audience": k.tokenOf("api"), "no rule": k.tokenOf("default", "sealane"),
		} {
			pod := t.Client(node.GRPCAddr(), client.Options{TLS: files.TLS(), TokenFile: files.Write("token", []byte(token))})
			_, err := pod.Submit(t.Context(), client.Message{Destination: "hook", Payload: []byte("from a pod")})
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: %v, want %q", source, err, want)
			}
		}
		receiver.Await(t, 1, testreceiver.Carrying("from a pod"))
	}
}

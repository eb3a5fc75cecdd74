package console

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

// provider is a real identity provider with one person, ann@example.com, who is in the group support. It has the clients
// console, with the secret console-secret, and cli.
type provider struct {
	url, scopes string
	logIn       func(*tab) // answers the provider's questions
	confirm     func(*tab) // does the same on the page of a device code
	leaveGroup  func()
}

func request(t testing.TB, method, address, authorization string, form url.Values) (body map[string]any) {
	t.Helper()
	r := must(http.NewRequest(method, address, strings.NewReader(form.Encode())))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	answer := must(http.DefaultClient.Do(r))
	defer answer.Body.Close()
	if answer.StatusCode >= 300 {
		t.Fatalf("%s %s: %s", method, address, answer.Status)
	}
	_ = json.NewDecoder(answer.Body).Decode(&body) // most answers are empty
	return body
}

// startOIDCProvider starts npm's oidc-provider. options are those of its script.
func startOIDCProvider(t testing.TB, consoleURL, cliURL string, options ...string) *provider {
	programs.NeedModules(t, "testdata/provider")
	address := realnode.FreeAddress(t)
	args := append([]string{"testdata/provider/provider.js", address, consoleURL, cliURL}, options...)
	realnode.StartServer(t, address, exec.Command(programs.Find(t, "node"), args...))
	p := &provider{url: "http://" + address, scopes: "email groups"}
	p.logIn = func(u *tab) { u.click("Sign In") }
	p.confirm = func(u *tab) {
		u.click("Confirm")
		u.clickUntil("Device Login Successful", "Sign In")
	}
	p.leaveGroup = func() { request(t, "POST", p.url+"/leave", "", nil) }
	return p
}

// clickUntil presses whichever of the buttons the pages offer, until a text appears.
func (u *tab) clickUntil(text string, buttons ...string) {
	u.t.Helper()
	u.until(fmt.Sprintf("user.sees(%q) || (document.readyState === 'complete' && !window.clicked && "+
		"(window.clicked = %s.some((name) => user.click(name))) && false)", text, must(json.Marshal(buttons))))
}

// keycloakRealm has the settings that the manual gives for Keycloak, and tokens that last 10 s.
const keycloakRealm = `{
	"realm": "company", "enabled": true, "accessTokenLifespan": 10, "revokeRefreshToken": true,
	"groups": [{"id": "support", "name": "support"}],
	"users": [{"id": "ann", "username": "ann", "enabled": true, "firstName": "A", "lastName": "N", "groups": ["support"],
		"email": "ann@example.com", "emailVerified": true, "credentials": [{"type": "password", "value": "password"}]}],
	"clients": [
		{"clientId": "console", "secret": "console-secret", "redirectUris": [%q], "protocolMappers": [%[3]s]},
		{"clientId": "cli", "publicClient": true, "redirectUris": [%[2]q], "protocolMappers": [%[3]s],
			"attributes": {"oauth2.device.authorization.grant.enabled": "true", "pkce.code.challenge.method": "S256"}}
	]}`

const keycloakGroups = `{"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
	"config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"}}`

func startKeycloak(t testing.TB, consoleURL, cliURL string) *provider {
	home := filepath.Join(t.TempDir(), "keycloak") // it writes into its own directory
	if err := os.CopyFS(home, os.DirFS(programs.Files(t, "keycloak-26.7.3"))); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(home+"/data/import", 0o755); err != nil {
		t.Fatal(err)
	}
	testfile.Write(t, home+"/data/import/company-realm.json", fmt.Sprintf(keycloakRealm, consoleURL, cliURL, keycloakGroups))
	address := realnode.FreeAddress(t)
	host, port, _ := net.SplitHostPort(address)
	cmd := exec.Command(home+"/bin/kc.sh", "start-dev", "--import-realm", "--http-host", host, "--http-port", port)
	cmd.Env = append(os.Environ(), "KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=admin")
	if err := realnode.Background(t, cmd).AwaitOutput(testwait.Context(t, 5*time.Minute), "Listening on"); err != nil {
		t.Fatal(err)
	}
	root := "http://" + address
	p := &provider{url: root + "/realms/company", scopes: "email"}
	testwait.Until(t, "Keycloak has its realm", func() bool {
		answer, err := http.Get(p.url)
		return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
	})
	p.logIn = func(u *tab) {
		u.fill("Username or email", "ann")
		u.fill("Password", "password")
		u.click("Sign In")
	}
	p.confirm = func(u *tab) { u.clickUntil("Device Login Successful", "Yes") }
	p.leaveGroup = func() {
		admin := request(t, "POST", root+"/realms/master/protocol/openid-connect/token", "",
			url.Values{"grant_type": {"password"}, "client_id": {"admin-cli"}, "username": {"admin"}, "password": {"admin"}})
		request(t, "DELETE", root+"/admin/realms/company/users/ann/groups/support", fmt.Sprint("Bearer ", admin["access_token"]), nil)
	}
	return p
}

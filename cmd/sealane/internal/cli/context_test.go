package cli

import "testing"

// A key goes to no address that its context does not vouch for.
func TestChooseContext(t *testing.T) {
	own := Context{Addr: "n1:7450", CA: "/ca.pem", APIKey: "own"}
	public := Context{Addr: "sealane.example:7450", APIKey: "public"}
	for _, c := range []struct{ current, named, addr, want string }{
		{"own", "", "", "own"},
		{"own", "", "n2:7450", "own"},
		{"own", "", "localhost:7450", ""},
		{"own", "own", "localhost:7450", "own"},
		{"own", NoContext, "", ""},
		{"own", "public", "", "public"},
		{"public", "", public.Addr, "public"},
		{"public", "", "other.example:7450", ""},
		{"", "", "", ""},
	} {
		a := &App{Env: []string{"XDG_CONFIG_HOME=" + t.TempDir()}, context: c.named}
		if err := a.SaveContexts(Contexts{Current: c.current, All: map[string]Context{"own": own, "public": public}}); err != nil {
			t.Fatal(err)
		}
		if got, err := a.chooseContext(c.addr); err != nil || got.APIKey != c.want {
			t.Errorf("%+v: the key is %q, error %v", c, got.APIKey, err)
		}
	}
}

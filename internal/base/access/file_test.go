package access

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func principalWith(k Key, roles, expires string) []byte {
	const text = "\ufeffPrincipals:\n- name: a\n  roles: %s\n  keys:\n  - id: %s\n    SHA-256: %s\n    expires: %s\n"
	return fmt.Appendf(nil, text, roles, k.ID, k.SHA256, expires)
}

func TestSpellingsOfPrincipals(t *testing.T) {
	k, want := NewKey(), time.Date(2031, 5, 6, 0, 0, 0, 0, time.UTC)
	for _, roles := range []string{"[Reader, SUBMITTER]", "reader, submitter"} {
		for _, expires := range []string{"2031-05-06 00:00:00Z", "2031-05-06 00:00:00", `"2031-05-06"`, "6 May 2031 02:00 +02"} {
			table, err := parse(principalWith(k, roles, expires), "")
			if err != nil {
				t.Fatal(err)
			}
			if got := table.keys[k.ID]; !got.expires.Equal(want) || got.who.Roles != Reader|Submitter {
				t.Errorf("%s, %s: %v, %v", roles, expires, got.who, got.expires)
			}
		}
	}
	for _, expires := range []string{"05/06/2031", "30d", `""`, "{}", k.Text} {
		_, err := parse(principalWith(k, "reader", expires), "")
		if err == nil || !strings.Contains(err.Error(), "line 7: principals[0].keys[0].expires") || strings.Contains(err.Error(), k.Text) {
			t.Errorf("%s: %v", expires, err)
		}
	}
}

func TestEmptyValueGrantsNothing(t *testing.T) {
	k := NewKey()
	key := fmt.Sprintf("  keys:\n  - id: %q\n    sha256: %q\n", k.ID, k.SHA256)
	principal := "principals:\n- name: a\n  roles: reader\n"
	rule := "issuers:\n- name: staff\n  issuer: https://id.example.com\n  audience: c\n  rules:\n  - match: {a: b}\n    roles: reader\n"
	for _, file := range []string{
		principal + key + "    expires:", principal + "  namespace:", principal + "  hide_payloads:",
		rule + "    namespace:", rule + "    hide_payloads:", rule + "  ca_file:", rule + "  name_claim:",
	} {
		for _, nothing := range []string{"", " ~", " null", ` ""`, ` " "`, " # later"} {
			if _, err := parse([]byte(file+nothing), ""); err == nil || !strings.Contains(err.Error(), "is empty") {
				t.Errorf("%s%s\ngives %v", file, nothing, err)
			}
		}
	}
	if _, err := parse([]byte(principal+"  keys:\n  # - id: revoked\nissuers:\n"), ""); err != nil {
		t.Errorf("a principal without its last key: %v", err)
	}
}

func TestNoDocumentOfPrincipalsIsIgnored(t *testing.T) {
	file := string(principalWith(NewKey(), "reader", "2031-05-06"))[len("\ufeff"):]
	if _, err := parse([]byte("---\n# a comment\n---\n"+file+"---\n"), ""); err != nil {
		t.Errorf("with empty documents: %v", err)
	}
	if _, err := parse([]byte(file+"---\n"+file), ""); err == nil || !strings.Contains(err.Error(), "line 9: a second document") {
		t.Errorf("with two documents: %v", err)
	}
}

const (
	staff  = "name: staff, issuer: 'https://id.example.com', audience: c"
	sre    = "{match: {groups: sre}, roles: admin}"
	github = "name: ci, issuer: 'https://token.actions.githubusercontent.com', audience: c"
)

func TestInvalidIssuers(t *testing.T) {
	rules := func(rule string) string { return staff + ", rules: [" + rule + "]" }
	for entry, want := range map[string]string{
		staff:                              "rules: there are 0, want 1 to 1000",
		rules("{roles: admin}"):            "rules[0]: match is empty",
		rules("{match: {}, roles: admin}"): "rules[0]: match is empty",
		rules("{match: {groups: ''}, roles: admin}"):                                                                          "empty name or value",
		rules("{match: {groups: }, roles: admin}"):                                                                            "match",
		rules("{match: {groups: [a, b]}, roles: admin}"):                                                                      "match.groups must be a single value",
		rules("{match: {a: b}, roles: [admin, reader], hide_payloads: true}"):                                                 "because admin has other ways",
		rules("{match: {a: b}, roles: consumer, hide_payloads: true}"):                                                        "because consumer has other ways",
		rules("{match: {a: b}, roles: reader, hide_payloads: perhaps}"):                                                       "hide_payloads must be true or false",
		rules("{match: {a: b}, roles: reader, hide_payload: true}"):                                                           "hide_payloads",
		rules(sre) + "}, {" + rules(sre):                                                                                      "stands twice",
		rules(sre) + ", sign_in: {client_id: other}":                                                                          `audience must include the client ID "other"`,
		rules(sre) + ", sign_in: {client_id: c, cli: {client_id: d}}":                                                         `audience must include the client ID "d"`,
		rules(sre) + ", sign_in: {scopes: email}":                                                                             "sign_in.client_id is missing",
		rules(sre) + ", sign_in: {client_id: c}, jwks_file: k":                                                                "sign_in needs discovery",
		rules(sre) + ", sign_in: {client_id: c}, jwks_url: 'https://a/'":                                                      "sign_in needs discovery",
		rules(sre) + ", jwks_url: 'http://a/'":                                                                                "jwks_url must be an https URL",
		rules(sre) + ", jwks_url: 'https://a/', jwks_file: k":                                                                 "exclude each other",
		rules(sre) + ", sign_in: {client_id: c, params: {state: x}}":                                                          "cannot set state",
		rules(sre) + ", sign_in: {client_id: c, redirect_url: 'http://a/'}":                                                   "redirect_url must be",
		rules(sre) + ", sign_in: {client_id: c, cli: {redirect_url: 'http://0.0.0.0:80/'}}":                                   "cli.redirect_url must be",
		"name: a, issuer: 'http://id.example.com', audience: c, rules: [" + sre + "]":                                         "must be the https URL",
		"name: a, issuer: 'https://id.example.com', rules: [" + sre + "]":                                                     "audience is missing",
		"name: 'a/b', issuer: 'https://id.example.com', audience: c, rules: [" + sre + "]":                                    "name must be",
		github + ", rules: [{match: {ref: refs/heads/main}, roles: admin}]":                                                   "anybody can get a token",
		"name: g, issuer: 'https://accounts.google.com', audience: c, rules: [{match: {email_verified: true}, roles: admin}]": "sub, hd, email",
	} {
		if _, err := parse([]byte("issuers: [{"+entry+"}]"), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", entry, err, want)
		}
	}
}

func TestSpellingsOfIssuers(t *testing.T) {
	var digests []string
	for _, rule := range []string{
		"{match: {repository_id: 12345678901234567890, ref: main}, roles: [reader, operator], hide_payloads: true}",
		`{Match: {ref: "main", repository_id: "12345678901234567890"}, roles: "Operator, reader", hidePayloads: "yes"}`,
	} {
		table, err := parse([]byte("issuers:\r\n- {"+github+", jwks_file: keys.json, rules: "+rule+"}\r\n"), "/etc/sealane")
		if err != nil {
			t.Fatal(err)
		}
		if file := table.issuers[0].KeysFile; file != "/etc/sealane/keys.json" {
			t.Errorf("the file of keys is %s", file)
		}
		digests = append(digests, table.digest)
	}
	if digests[0] != digests[1] {
		t.Errorf("the digests differ: %q", digests)
	}
}

func FuzzPrincipals(f *testing.F) {
	f.Add(principalWith(NewKey(), "[&r reader, *r]", "2031-05-06"))
	f.Add([]byte("issuers: [{" + staff + ", sign_in: {client_id: c, params: {a: b}}, rules: [" + sre + "]}]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		table, err := parse(text, "")
		if err != nil {
			return
		}
		for id, k := range table.keys {
			if !IsKeyID(id) || k.who.Roles == 0 {
				t.Errorf("accepted key %q of %+v", id, k.who)
			}
		}
		for _, i := range table.issuers {
			for _, r := range i.rules {
				if len(r.match) == 0 || r.who.Roles&allRoles == 0 || len(i.Audiences) == 0 {
					t.Errorf("accepted the rule %+v", r)
				}
			}
		}
	})
}

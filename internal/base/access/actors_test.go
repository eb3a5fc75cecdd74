package access

import "testing"

func TestColleagues(t *testing.T) {
	table, err := parse([]byte(`
principals:
- {name: ann, namespace: acme, roles: [admin]}
- {name: backend, namespace: acme, roles: [admin, platform]}
- {name: staff, roles: [admin], all_namespaces: true}
issuers:
- {name: own, issuer: 'https://own.example.com', audience: c, rules: [{match: {a: b}, roles: admin, namespace: acme}]}
- {name: ops, issuer: 'https://ops.example.com', audience: c, rules: [{match: {a: b}, roles: admin}]}
- {name: both, issuer: 'https://both.example.com', audience: c, rules: [
    {match: {a: b}, roles: admin, namespace: acme}, {match: {a: c}, roles: operator, all_namespaces: true}]}
`), "")
	if err != nil {
		t.Fatal(err)
	}
	caller := &Caller{Name: "both/me", Namespace: "acme", Roles: Reader, from: &Callers{}}
	caller.from.now.Store(table)
	for actor, want := range map[string]bool{
		"ann": true, "own/bob": true, "both/me": true,
		"backend": false, "staff": false, "ops/bob": false, "both/bob": false, "gone": false, "gone/bob": false, LocalName: false,
	} {
		if got := caller.IsColleague(actor); got != want {
			t.Errorf("%s is a colleague: %t, want %t", actor, got, want)
		}
	}
}

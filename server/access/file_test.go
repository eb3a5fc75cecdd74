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
			table, err := parse(principalWith(k, roles, expires))
			if err != nil {
				t.Fatal(err)
			}
			if got := table.keys[k.ID]; !got.expires.Equal(want) || got.who.Roles != Reader|Submitter {
				t.Errorf("%s, %s: %v, %v", roles, expires, got.who, got.expires)
			}
		}
	}
	for _, expires := range []string{"05/06/2031", "30d", `""`, "{}", k.Text} {
		_, err := parse(principalWith(k, "reader", expires))
		if err == nil || !strings.Contains(err.Error(), "line 7: principals[0].keys[0].expires") || strings.Contains(err.Error(), k.Text) {
			t.Errorf("%s: %v", expires, err)
		}
	}
}

func FuzzPrincipals(f *testing.F) {
	f.Add(principalWith(NewKey(), "[&r reader, *r]", "2031-05-06"))
	f.Fuzz(func(t *testing.T, text []byte) {
		table, err := parse(text)
		if err != nil {
			return
		}
		for id, k := range table.keys {
			if !validKeyID(id) || k.who.Roles == 0 {
				t.Errorf("accepted key %q of %+v", id, k.who)
			}
		}
	})
}

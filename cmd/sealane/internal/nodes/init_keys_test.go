package nodes

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testfile"
)

func TestRestoredPrincipalsFileGetsAnAdministrator(t *testing.T) {
	const issuers = `issuers:
  - {name: staff, issuer: "https://id.example.com", audience: [sealane], rules: [{match: {sub: ann}, roles: [reader]}]}
`
	old, added := access.NewKey(), access.NewKey()
	principals := "principals:\n" + administrator("admin", old)
	for name, file := range map[string]string{
		"only principals":  principals,
		"issuers first":    issuers + principals,
		"issuers last":     principals + issuers,
		"only issuers":     issuers,
		"no principal":     "principals:\n" + issuers,
		"an empty list":    "principals: []\n" + issuers,
		"without the list": strings.Replace(principals, "- name", "  name", 1),
	} {
		t.Run(name, func(t *testing.T) {
			text, err := withPrincipal([]byte(file), administrator("added", added))
			testcheck.NoError(t, err)
			path := filepath.Join(t.TempDir(), "auth.yaml")
			testfile.Write(t, path, string(text))
			callers, err := access.Load(path)
			testcheck.NoError(t, err)
			for key, want := range map[string]bool{added.Text: true, old.Text: strings.Contains(file, old.ID)} {
				if _, err := callers.Caller([]string{"Bearer " + key}, nil); (err == nil) != want {
					t.Errorf("a key: %v, in:\n%s", err, text)
				}
			}
		})
	}
}

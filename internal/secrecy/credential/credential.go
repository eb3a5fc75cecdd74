// Package credential tells who owns a secret of an endpoint, and where it may be sent. A customer chooses the URL of
// its endpoint, and must not get a secret of the platform by doing so.
package credential

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// IsCustomers reports whether the customer has set a secret of an endpoint. Any other secret is the platform's.
func IsCustomers(d *sealanev1.Destination, ref *sealanev1.SecretReference) bool {
	return IsMarked(d, ref.GetEncrypted())
}

// IsMarked reports whether the customer has set a credential of an endpoint: a ciphertext, or the ARN of a role.
func IsMarked(d *sealanev1.Destination, credential string) bool {
	marks := strings.Fields(d.GetLabels()[catalog.CustomerHeadersLabel])
	return credential != "" && slices.Contains(marks, catalog.SecretMark(credential))
}

// SameOrigin reports whether two URLs have one scheme, host and port, so that a secret for one may go to the other.
func SameOrigin(a, b string) bool { return origin(a) != "" && origin(a) == origin(b) }

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// origin returns a URL's scheme, host and port as a comparable string, or "" if the text is not a URL. It lowercases
// only ASCII letters, because Unicode case folding could make two different hosts compare equal.
func origin(text string) string {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Hostname() == "" {
		return ""
	}
	host := strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, u.Hostname())
	return u.Scheme + " " + host + " " + cmp.Or(u.Port(), defaultPorts[u.Scheme])
}

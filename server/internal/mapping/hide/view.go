package hide

import (
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/redact"
	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/mapping/convert"
	"github.com/sealane/sealane/server/secret"
)

// view holds what is read to filter one response. It reads each thing at most once, and only when a field needs it.
type view struct {
	caller   *access.Caller
	catalog  func() catalog.Reader
	keys     func() (*secret.Ring, error)
	settings map[catalog.Name]*settings
}

// settings are the URLs and headers of all stored versions of a destination, which include the versions that its
// messages were sent with.
type settings struct {
	patterns redact.Patterns
	headers  map[string]bool // by name, in lower case
}

func (f *Filter) viewOf(caller *access.Caller) *view {
	return &view{
		caller:   caller,
		catalog:  f.Catalog,
		keys:     sync.OnceValues(f.Keys),
		settings: map[catalog.Name]*settings{},
	}
}

func (v *view) settingsOf(namespace, destination string) (*settings, error) {
	name := catalog.Name{Namespace: namespace, Name: destination}
	if known := v.settings[name]; known != nil {
		return known, nil
	}
	numbers, err := catalog.VersionsUpTo(v.catalog(), name, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	out := &settings{headers: map[string]bool{}}
	urls := map[string]bool{}
	for _, number := range numbers {
		stored, ok, err := catalog.GetVersion(v.catalog(), namespace, destination, number)
		if err != nil {
			return nil, err
		}
		if !ok || stored.Deleted {
			continue
		}
		d, err := convert.DestinationOf(&stored)
		if err != nil {
			return nil, err
		}
		for _, url := range urlsIn(d) {
			urls[url] = true
		}
		for header, value := range d.GetHttp().GetHeaders() {
			out.headers[strings.ToLower(header)] = true
			out.patterns.AddPlainHeader(header, value, redact.Words)
		}
	}
	for _, url := range slices.Sorted(maps.Keys(urls)) {
		out.patterns.AddURL(url, redact.Words)
	}
	v.settings[name] = out
	return out, nil
}

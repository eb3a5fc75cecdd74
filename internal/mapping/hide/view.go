package hide

import (
	"math"
	"strings"

	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/secrecy/redact"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// view holds what is read to filter one response. It reads each thing at most once, and only when a field needs it.
type view struct {
	*Filter
	caller   *access.Caller
	keys     func() (*secret.Ring, error)
	settings map[catalog.Name]*settings
}

// settings are the URLs and headers of all stored versions of a destination, which include the versions that its
// messages were sent with.
type settings struct {
	patterns redact.Patterns
	headers  map[string]bool // by name, in lower case
}

func (v *view) settingsOf(namespace, destination string) (*settings, error) {
	name := catalog.Name{Namespace: namespace, Name: destination}
	if known := v.settings[name]; known != nil {
		return known, nil
	}
	numbers, err := catalog.VersionsUpTo(v.Catalog(), name, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	out := &settings{headers: map[string]bool{}}
	for _, number := range numbers {
		stored, ok, err := catalog.GetVersion(v.Catalog(), namespace, destination, number)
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
		_ = protorange.Range(d.ProtoReflect(), func(at protopath.Values) error { // it fails only if this function does
			if content, text := textAt(at); content == sealanev1.Content_URL && webURL.MatchString(text) {
				out.patterns.AddURL(text, redact.Words)
			}
			return nil
		})
		for header, value := range d.GetHttp().GetHeaders() {
			out.headers[strings.ToLower(header)] = true
			out.patterns.AddPlainHeader(header, value, redact.Words)
		}
	}
	v.settings[name] = out
	return out, nil
}

package frontend

import (
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/request"
)

// strictQuery parses the query of a call and refuses the unknown parameters that grpc-gateway would ignore. A
// misspelled filter would otherwise silently select everything.
type strictQuery struct{}

// grpc-gateway keeps its query parser in a global variable, and sets it whenever a mux is created with this option.
// Setting it once at initialization avoids a data race with nodes that are already serving.
var _ = runtime.NewServeMux(runtime.SetQueryParameterParser(&strictQuery{}))

// Parse implements runtime.QueryParameterParser.
func (p *strictQuery) Parse(m proto.Message, values url.Values, filter *utilities.DoubleArray) error {
	// The parser is global, so it also gets the requests of a program that embeds a node and has its own gateway.
	if m.ProtoReflect().Descriptor().ParentFile().Package() != "sealane.v1" {
		return (&runtime.DefaultQueryParser{}).Parse(m, values, filter)
	}
	if bad := input.Query(values, m, filter.HasCommonPrefix); bad != nil {
		return packError(inputError{Field: bad})
	}
	return nil
}

// bodyOnly refuses query parameters on a POST. All fields of such a call come from the body, and grpc-gateway would
// silently ignore the parameters.
func (g *gateway) bodyOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c := (&request.Checker{}); r.Method == http.MethodPost {
			noParameters(c, r)
			if c.Err() != nil {
				g.reject(w, r, c.Err())
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// noParameters refuses a query string on a call that takes only headers and a body.
func noParameters(c *request.Checker, r *http.Request) {
	for _, name := range slices.Sorted(maps.Keys(r.URL.Query())) {
		c.Fail(request.Clipped(name), "is a query parameter, and this call takes none")
	}
}

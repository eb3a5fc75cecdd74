package frontend

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/server/internal/request"
)

// queryPrefix marks a complaint of strictQuery, which reaches the error handler only as text: the name of the parameter follows, and what is
// wrong with it.
const queryPrefix = "query parameter: "

// strictQuery reads the query of a call, and refuses what the library reads over: a parameter that the call does not have would otherwise be a
// filter that does not filter.
type strictQuery struct{ runtime.DefaultQueryParser }

// The library keeps its parser in a variable of the process, and sets it whenever a mux with this option is made. Once, before any node runs, is
// the only time at which nobody reads it.
var _ = runtime.NewServeMux(runtime.SetQueryParameterParser(&strictQuery{}))

// Parse implements runtime.QueryParameterParser.
func (p *strictQuery) Parse(m proto.Message, values url.Values, filter *utilities.DoubleArray) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := checkParameter(m.ProtoReflect().Descriptor(), name, values[name]); err != nil {
			return fmt.Errorf("%s%s %w", queryPrefix, request.Clipped(name), err)
		}
	}
	return p.DefaultQueryParser.Parse(m, values, filter)
}

// checkParameter finds the field that a parameter sets, and looks at its values where the library does not say which are possible.
func checkParameter(d protoreflect.MessageDescriptor, name string, values []string) error {
	var field protoreflect.FieldDescriptor
	for part := range strings.SplitSeq(name, ".") {
		if d == nil {
			return fmt.Errorf("is not known: %s has no fields", field.Name())
		}
		if field = d.Fields().ByTextName(part); field == nil {
			field = d.Fields().ByJSONName(part)
		}
		if field == nil {
			return fmt.Errorf("is not known, want one of %s", strings.Join(parameters(d), ", "))
		}
		d = field.Message()
	}
	if e := field.Enum(); e != nil {
		return checkEnum(e, values)
	}
	return nil
}

func checkEnum(e protoreflect.EnumDescriptor, values []string) error {
	var want []string
	for i := range e.Values().Len() {
		if v := e.Values().Get(i); v.Number() != 0 {
			want = append(want, string(v.Name()))
		}
	}
	for _, v := range values {
		known := e.Values().ByName(protoreflect.Name(v)) != nil
		if !known && strings.Trim(v, "0123456789") != "" {
			return fmt.Errorf("is %q, want one of %s", request.Clipped(v), strings.Join(want, ", "))
		}
	}
	return nil
}

// bodyOnly refuses parameters of a POST: the body has every field, and the library would not look at them.
func (g *gateway) bodyOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c := (&request.Checker{}); r.Method == http.MethodPost {
			if noParameters(c, r); c.Err() != nil {
				g.unread(w, r, c.Err())
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// noParameters refuses a query where everything is said in headers and body.
func noParameters(c *request.Checker, r *http.Request) {
	for _, name := range slices.Sorted(maps.Keys(r.URL.Query())) {
		c.Fail(request.Clipped(name), "is a query parameter, and this call takes none")
	}
}

func parameters(d protoreflect.MessageDescriptor) (names []string) {
	for i := range d.Fields().Len() {
		names = append(names, string(d.Fields().Get(i).Name()))
	}
	return names
}

package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	// MaxEntries limits the entries of one list or map in a request. No API call accepts more.
	MaxEntries = 1000
	// maxTotalEntries limits the entries of all lists and maps in a request together. A full batch with 64 attributes
	// and 64 headers on each item fits.
	maxTotalEntries = 150_000
	maxDepth        = 32
	jsonBufferBytes = 32 << 10
)

var jsonBuffers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, jsonBufferBytes) }}

// JSON reads one object into the empty message m. It accepts protobuf's JSON and the spellings of this package. It
// decodes as it reads and stops at the first problem, so the whole body is never in memory. The error is io.EOF for a
// blank body, an error from r, or a *FieldError.
func JSON(r io.Reader, m proto.Message) error { return readJSON(r, m, nil) }

// MergePatch reads a JSON merge patch (RFC 7396) in the same way as the function JSON, and also returns the field paths
// that the patch names. A path whose value is null is returned, but left unset in m.
func MergePatch(r io.Reader, m proto.Message) (paths []string, err error) {
	err = readJSON(r, m, &paths)
	return paths, err
}

func readJSON(r io.Reader, m proto.Message, named *[]string) error {
	buffer := jsonBuffers.Get().(*bufio.Reader)
	defer jsonBuffers.Put(buffer)
	defer buffer.Reset(nil)
	buffer.Reset(r)
	d := jsonDecoder{r: buffer, named: named}
	if d.peek() >= 0xef { // possibly a byte order mark, whose first byte is 0xef, 0xfe or 0xff
		d.r = bufio.NewReader(decoded(buffer))
	}
	d.peek()
	if d.err != nil {
		return d.err
	}
	bad := d.message(m.ProtoReflect(), 0)
	if bad == nil {
		d.peek()
		if d.err == nil {
			bad = problem("goes on after its first value")
		}
	}
	if d.err != nil && !errors.Is(d.err, io.EOF) {
		return d.err
	}
	if bad != nil {
		return bad
	}
	return nil
}

type jsonDecoder struct {
	scanner
	entries int
	// These are used only for a merge patch. named collects the paths that the patch names, and at is the path of the
	// object being read.
	named *[]string
	at    string
}

// patchField reads one field of a merge patch and records its path. An object is merged member by member, and any other
// value replaces the field.
func (d *jsonDecoder) patchField(m protoreflect.Message, fd protoreflect.FieldDescriptor, depth int) *FieldError {
	above, before := d.at, len(*d.named)
	d.at = join(above, string(fd.Name()))
	merges := d.peek() == '{' || d.peek() == '[' && (fd.IsMap() || hasFields(fd))
	err := d.field(m, fd, depth)
	if !merges || isSwitch(fd) && len(*d.named) == before {
		*d.named = append(*d.named, d.at)
	}
	d.at = above
	return err
}

func (d *jsonDecoder) message(m protoreflect.Message, depth int) *FieldError {
	if depth > maxDepth {
		return problem("is nested more than %d levels deep", maxDepth)
	}
	seen := make([]int, 0, 16)
	return d.members(func(name string) *FieldError {
		fd := findField(m.Descriptor(), name)
		if fd == nil {
			return unknownField(name, fieldNames(m.Descriptor(), nil))
		}
		if slices.Contains(seen, fd.Index()) {
			return problem("stands twice").under(name)
		}
		seen = append(seen, fd.Index())
		if d.named != nil {
			return d.patchField(m, fd, depth+1).under(string(fd.Name()))
		}
		return d.field(m, fd, depth+1).under(string(fd.Name()))
	})
}

func (d *jsonDecoder) field(m protoreflect.Message, fd protoreflect.FieldDescriptor, depth int) *FieldError {
	switch {
	case d.takeWord("null"), isSwitch(fd) && d.takeWord("false"):
		return nil
	case oneofConflict(m, fd) != nil:
		return problem("excludes %s: only one of them", oneofConflict(m, fd).Name())
	case isSwitch(fd) && d.takeWord("true"):
		m.Mutable(fd)
		return nil
	case fd.IsMap():
		return d.mapping(m.Mutable(fd).Map(), fd.MapValue(), depth)
	case fd.IsList():
		return d.list(m.Mutable(fd).List(), fd, depth)
	}
	v, err := d.value(fd, func() protoreflect.Value { return m.NewField(fd) }, depth)
	if err == nil {
		m.Set(fd, v)
	}
	return err
}

// count checks the limits before one more entry is added to a list or map. The argument has is the current number of
// entries.
func (d *jsonDecoder) count(has int) (err *FieldError) {
	d.entries++
	switch {
	case has == MaxEntries:
		err = problem("has more than %d entries", MaxEntries)
	case d.entries > maxTotalEntries:
		err = problem("brings the lists and maps of the body to more than %d entries", maxTotalEntries)
	default:
		return nil
	}
	err.TooMany = true
	return err
}

func (d *jsonDecoder) list(list protoreflect.List, fd protoreflect.FieldDescriptor, depth int) *FieldError {
	if !d.take('[') {
		return d.expected(`a list in brackets, like ["a", "b"], even for one value`)
	}
	return d.elements(']', func() *FieldError {
		if err := d.count(list.Len()); err != nil {
			return err
		}
		v, err := d.value(fd, list.NewElement, depth)
		if err != nil {
			return err.under(fmt.Sprintf("[%d]", list.Len()))
		}
		list.Append(v)
		return nil
	})
}

// mapping reads a map. All maps of the API have string keys.
func (d *jsonDecoder) mapping(m protoreflect.Map, fd protoreflect.FieldDescriptor, depth int) *FieldError {
	return d.members(func(name string) *FieldError {
		if err := d.count(m.Len()); err != nil {
			return err
		}
		key := protoreflect.ValueOfString(name).MapKey()
		if m.Has(key) {
			return problem("stands twice").under(name)
		}
		if named := d.named; named != nil {
			if name == "" || len(*named) == MaxEntries {
				return problem("must have at most %d entries, each with a name", MaxEntries)
			}
			*named = append(*named, d.at+"."+name)
			if d.takeWord("null") {
				return nil
			}
			d.named = nil // a map entry is replaced as a whole, so record no paths inside it
			defer func() { d.named = named }()
		}
		v, err := d.value(fd, m.NewValue, depth)
		if err == nil {
			m.Set(key, v)
		}
		return err.under(name)
	})
}

func (d *jsonDecoder) value(
	fd protoreflect.FieldDescriptor, empty func() protoreflect.Value, depth int,
) (v protoreflect.Value, bad *FieldError) {
	if isChoices(fd) {
		return d.choices()
	}
	if c := d.peek(); (c == '{' || c == '[') && isDocument(fd) {
		var text bytes.Buffer
		bad := d.document(&text, depth)
		return protoreflect.ValueOfString(text.String()), bad
	}
	if isNested(fd) {
		v = empty()
		return v, d.message(v.Message(), depth)
	}
	if fd.Kind() == protoreflect.BytesKind && d.peek() != '"' {
		return v, d.expected("a string of base64")
	}
	text, quoted, bad := d.single()
	if bad != nil {
		return v, bad
	}
	v, err := jsonScalar(fd, text, quoted)
	if err != nil {
		return v, problem("%v", err)
	}
	return v, nil
}

// jsonScalar parses a value like Scalar, and also accepts the forms that only protobuf's JSON defines.
func jsonScalar(fd protoreflect.FieldDescriptor, raw []byte, quoted bool) (protoreflect.Value, error) {
	if fd.Kind() == protoreflect.BytesKind {
		return base64Value(raw)
	}
	text := string(raw)
	v, err := Scalar(fd, text)
	switch {
	case err == nil || len(text) > maxValueBytes:
	case fd.Enum() != nil && !quoted:
		if n, err := Ranges["int32"].check(exact(text)); err == nil {
			return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n.Int64())), nil
		}
	case isInteger(fd): // in JSON, 1.000 means 1, although Whole refuses it as ambiguous
		if n := exact(text); n != nil && n.IsInt() {
			return Scalar(fd, n.Num().String())
		}
	case fd.Kind() == protoreflect.DoubleKind: // NaN and Infinity
		if x, err := strconv.ParseFloat(text, 64); err == nil {
			return protoreflect.ValueOfFloat64(x), nil
		}
	case IsDuration(fd): // beyond the range of time.Duration
		if d := new(durationpb.Duration); protojson.Unmarshal(strconv.AppendQuote(nil, text), d) == nil {
			return protoreflect.ValueOfMessage(d.ProtoReflect()), nil
		}
	}
	return v, err
}

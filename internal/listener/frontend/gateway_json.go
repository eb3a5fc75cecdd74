package frontend

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/input"
)

// limitedBody refuses to read past a limit and remembers that it did.
type limitedBody struct {
	io.ReadCloser
	limit, left int64
	exceeded    bool
}

func (b *limitedBody) err() error {
	return apierr.Violated(apierr.ErrTooLarge, "body",
		fmt.Sprintf("has more than %d bytes, the limit of this call", b.limit))
}

// Read reads one byte beyond the limit, to distinguish a body at the limit from one over it.
func (b *limitedBody) Read(p []byte) (int, error) {
	if b.exceeded {
		return 0, b.err()
	}
	if int64(len(p)) > b.left+1 {
		p = p[:b.left+1]
	}
	n, err := b.ReadCloser.Read(p)
	if int64(n) > b.left {
		b.exceeded = true
		n = int(b.left)
		b.left = 0
		return n, b.err()
	}
	b.left -= int64(n)
	return n, err
}

// inputError is a problem with a request that grpc-gateway decodes. That library passes only an error's text on to
// restError, so the text is this struct as JSON.
type inputError struct {
	Field       *input.FieldError
	InvalidJSON bool
}

func packError(e inputError) error {
	text, _ := json.Marshal(e) // strings and booleans cannot fail
	return errors.New(string(text))
}

// unpackError returns the API's error for the text of one that has arisen while a request was decoded.
func unpackError(text string) error {
	var e inputError
	switch err := json.Unmarshal([]byte(text), &e); {
	case err != nil || e.Field == nil:
		return fmt.Errorf("%w: %s", apierr.ErrInvalidRequest, text)
	case e.InvalidJSON && e.Field.Path == "":
		return fmt.Errorf("%w: %w", apierr.ErrInvalidJSON, e.Field)
	case e.InvalidJSON:
		field := apierr.Violated(apierr.ErrInvalidJSON, e.Field.Path, e.Field.Problem)
		return fmt.Errorf("%w: %w", apierr.ErrInvalidJSON, field)
	}
	return apierr.Invalid(cmp.Or(e.Field.Path, "the body"), "%s", e.Field.Problem)
}

// jsonCodec writes protobuf's JSON, and reads it with the spellings and limits of package input.
type jsonCodec struct{ runtime.JSONPb }

// NewDecoder reads one whole body.
func (c *jsonCodec) NewDecoder(r io.Reader) runtime.Decoder {
	return runtime.DecoderFunc(func(v any) error { return bodyProblem(r, decodeBody(r, v)) })
}

// bodyProblem packs a field error of package input for restError.
func bodyProblem(r io.Reader, err error) error {
	bad, ok := errors.AsType[*input.FieldError](err)
	if !ok {
		return err
	}
	// Drain the body, because many clients read no response until they have sent everything. The body's size is
	// limited, and the bytes are not kept.
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	return packError(inputError{Field: bad, InvalidJSON: !bad.TooMany})
}

// decodeBody decodes a JSON body into v. The generated handlers pass either the request message or a pointer to the
// field that the body maps to.
func decodeBody(r io.Reader, v any) error {
	if m, ok := v.(proto.Message); ok {
		return input.JSON(r, m)
	}
	field := reflect.ValueOf(v).Elem()
	m := field.Interface().(proto.Message).ProtoReflect().New().Interface()
	err := input.JSON(r, m)
	if err == nil {
		field.Set(reflect.ValueOf(m))
	}
	return err
}

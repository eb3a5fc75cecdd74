package logcodec

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/controlops"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The commands about operations have many fields and are rare, so they are copied by reflection. Each field of a log
// message goes with the Go field of the same name, such as operation_id with OperationID, which may be promoted from an
// embedded struct. A field of the log that has no such Go field panics in every test of its command.

// byNameToLog copies the struct that c points to into m, and returns m.
func byNameToLog[M proto.Message](c any, m M) M {
	writeFields(m.ProtoReflect(), reflect.ValueOf(c).Elem())
	return m
}

// byNameFromLog copies m into a new C.
func byNameFromLog[C any](m proto.Message) (*C, error) {
	c := new(C)
	return c, readFields(reflect.ValueOf(c).Elem(), m.ProtoReflect())
}

func goField(v reflect.Value, f protoreflect.FieldDescriptor) reflect.Value {
	name := strings.ToUpper(f.JSONName()[:1]) + f.JSONName()[1:]
	if prefix, ok := strings.CutSuffix(name, "Id"); ok {
		name = prefix + "ID"
	}
	return v.FieldByName(name)
}

func writeFields(m protoreflect.Message, from reflect.Value) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		v := goField(from, f)
		switch {
		case v.IsZero() && v.Kind() != reflect.Array: // a hash is written even if it is zero
		case f.IsList():
			list := m.Mutable(f).List()
			for _, element := range v.Seq2() {
				list.Append(logValue(list.NewElement(), element))
			}
		default:
			value := logValue(m.NewField(f), v)
			// Options has fields that its message lacks. An empty message for them would stop a node of 0.14.
			if v.Kind() != reflect.Struct || proto.Size(value.Message().Interface()) > 0 {
				m.Set(f, value)
			}
		}
	}
}

// logValue converts v to the type of zero, which is a new value of its field in the log.
func logValue(zero protoreflect.Value, v reflect.Value) protoreflect.Value {
	switch v := v.Interface().(type) {
	case [32]byte:
		return protoreflect.ValueOfBytes(v[:])
	case record.MessageID:
		return protoreflect.ValueOfBytes(v[:])
	case []record.MessageID:
		return protoreflect.ValueOfBytes(controlops.PackIDs(v))
	case []command.EntryToErase:
		return protoreflect.ValueOfBytes(command.PackEntries(v))
	case *command.Relay:
		return protoreflect.ValueOfMessage(relayToLog(v).ProtoReflect())
	}
	if m, ok := zero.Interface().(protoreflect.Message); ok {
		writeFields(m, reflect.Indirect(v))
		return zero
	}
	return protoreflect.ValueOf(v.Convert(reflect.TypeOf(zero.Interface())).Interface())
}

func readFields(to reflect.Value, m protoreflect.Message) error {
	err := known(m.Interface())
	fields := m.Descriptor().Fields()
	for i := 0; i < fields.Len() && err == nil; i++ {
		f := fields.Get(i)
		v := goField(to, f)
		switch {
		case !m.Has(f) && v.Kind() != reflect.Array: // a missing hash is malformed
		case f.IsList():
			list := m.Get(f).List()
			v.Set(reflect.MakeSlice(v.Type(), list.Len(), list.Len()))
			for j := 0; j < list.Len() && err == nil; j++ {
				err = readValue(v.Index(j), f, list.Get(j))
			}
		default:
			err = readValue(v, f, m.Get(f))
		}
	}
	return err
}

func readValue(to reflect.Value, f protoreflect.FieldDescriptor, value protoreflect.Value) error {
	switch {
	case to.Type() == reflect.TypeFor[*command.Relay]():
		var r streamReader
		to.Set(reflect.ValueOf(r.relay(value.Message().Interface().(*logv1.Relay))))
		return r.err
	case f.Message() != nil:
		if to.Kind() == reflect.Pointer {
			to.Set(reflect.New(to.Type().Elem()))
		}
		return readFields(reflect.Indirect(to), value.Message())
	case f.Kind() == protoreflect.BytesKind:
		return readBytes(to.Addr().Interface(), value.Bytes())
	case f.Enum() != nil && f.Enum().Values().ByNumber(value.Enum()) == nil,
		f.Kind() == protoreflect.Uint32Kind && to.OverflowUint(value.Uint()):
		// A small number that is no enum of the log passes. Releases up to 0.10 proposed any reason that a caller sent.
		// The state machine rejects such a reason, whereas an error here would stop the shard at that entry for good.
		return fmt.Errorf("%w: %s is %v", ErrUnknown, f.FullName(), value)
	}
	to.Set(reflect.ValueOf(value.Interface()).Convert(to.Type()))
	return nil
}

func readBytes(to any, b []byte) (err error) {
	switch to := to.(type) {
	case *[32]byte:
		*to, err = hashOf(b)
		return err
	case *record.MessageID:
		*to, err = record.IDFromBytes(b)
	case *[]record.MessageID:
		*to, err = controlops.UnpackIDs(b)
	case *[]command.EntryToErase:
		*to, err = command.UnpackEntries(b)
	default:
		return fmt.Errorf("%w: bytes for a %T", ErrUnknown, to)
	}
	if err != nil {
		return errors.Join(ErrMalformed, err)
	}
	return nil
}

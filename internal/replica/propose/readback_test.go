package propose

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

var messagePath = []command.Command{
	&command.Submit{}, &command.Publish{}, &command.Relay{}, &command.Admit{}, &command.RecordOutcome{}, &command.Settle{},
}

func TestUncheckedKindsHaveThePropertyTest(t *testing.T) {
	for kind := range record.Kind(math.MaxUint8) {
		tested := slices.ContainsFunc(messagePath, func(c command.Command) bool { return c.Kind() == kind })
		if onMessagePath(kind) && !tested {
			t.Errorf("kind %d is neither read back nor listed in messagePath", kind)
		}
	}
}

// Whatever the fields of these commands hold, either the encoder refuses the command or every replica can decode it.
func TestMessagePathReadsBack(t *testing.T) {
	for _, sample := range messagePath {
		commandType := reflect.TypeOf(sample).Elem()
		t.Run(commandType.Name(), rapid.MakeCheck(func(t *rapid.T) {
			command := reflect.New(commandType)
			f := filler{t: t}
			f.fill(command.Elem(), commandType.Name())
			if err := encodeAndDecode(t, command); err != nil {
				t.Fatalf("a valid command is refused: %v", err)
			}
			for _, field := range f.texts {
				text := field.String()
				field.SetString(text + "\xff")
				if err := encodeAndDecode(t, command); err != nil && !replication.NotAccepted(err) {
					t.Fatalf("the refusal does not say that nothing was accepted: %v", err)
				}
				field.SetString(text)
			}
		}))
	}
}

// encodeAndDecode returns the encoder's refusal. It fails the test if a command that was not refused cannot be decoded.
func encodeAndDecode(t *rapid.T, cmd reflect.Value) error {
	encoded, err := Encode([]command.Command{cmd.Interface().(command.Command)})
	if err != nil {
		return err
	}
	for _, leader := range []bool{false, true} {
		decoded, err := logcodec.DecodeAll(encoded, leader)
		if err != nil {
			t.Fatalf("a replica would stop at %+v: %v", cmd, err)
		}
		decoded.Release()
	}
	return nil
}

// notInTheLog are the types of the fields that only apply sets.
var notInTheLog = []reflect.Type{
	reflect.TypeFor[*record.Source](), reflect.TypeFor[*stream.Labels](), reflect.TypeFor[*record.OfEvent](),
}

// filler draws every exported field of a command by reflection, so that a new field is covered without a change here.
type filler struct {
	t     *rapid.T
	texts []reflect.Value // the string fields that were filled
}

func (f *filler) fill(v reflect.Value, name string) {
	t := f.t
	// The server gets values of the first six types only from their constructors, parsers and constants.
	switch field := v.Addr().Interface().(type) {
	case *record.MessageID:
		*field = record.NewMessageID(rapid.Uint64().Draw(t, name), rapid.Uint16().Draw(t, name),
			rapid.Int64().Draw(t, name), rapid.Make[[10]byte]().Draw(t, name))
	case *record.Details:
		anyBytes := rapid.SliceOf(rapid.Byte())
		raw := record.Attribute{Name: string(anyBytes.Draw(t, name)), Value: string(anyBytes.Draw(t, name))}
		*field = record.NewDetails(append(rapid.Make[[]record.Attribute]().Draw(t, name), raw)...)
	case *policy.SideEffect:
		*field = rapid.SampledFrom(namedValues[policy.SideEffect]()).Draw(t, name)
	case *policy.Disposition:
		*field = rapid.SampledFrom(namedValues[policy.Disposition]()).Draw(t, name)
	case *command.Verdict:
		*field = command.Verdict(rapid.IntRange(0, int(command.VerdictExtend)).Draw(t, name))
	case *[]byte:
		size := rapid.SampledFrom([]int{0, 1, 9000}).Draw(t, name) // large commands take another decoder
		*field = []byte(strings.Repeat("\xff", size))
	default:
		f.fillByKind(v, name)
	}
}

func (f *filler) fillByKind(v reflect.Value, name string) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && !slices.Contains(notInTheLog, field.Type) {
				f.fill(v.Field(i), field.Name)
			}
		}
	case kind == reflect.Slice:
		length := rapid.IntRange(0, 2).Draw(f.t, name)
		v.Set(reflect.MakeSlice(v.Type(), length, length))
		fallthrough
	case kind == reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i), name)
		}
	case kind == reflect.String:
		v.SetString(rapid.String().Draw(f.t, name))
		f.texts = append(f.texts, v)
	case kind == reflect.Bool:
		v.SetBool(rapid.Bool().Draw(f.t, name))
	case v.CanInt():
		v.SetInt(rapid.Int64().Draw(f.t, name))
	case v.CanUint():
		v.SetUint(rapid.Uint64().Draw(f.t, name))
	default:
		f.t.Fatalf("the test cannot draw %s, of type %s", name, v.Type())
	}
}

type enum interface {
	~uint8
	String() string
}

// namedValues returns zero, and each value of an enum that has a name of its own.
func namedValues[E enum]() []E {
	values := []E{0}
	for value := range E(math.MaxUint8) {
		if value.String() != E(0).String() {
			values = append(values, value)
		}
	}
	return values
}

package hide

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/base/apierr"
	"github.com/sealane/sealane/server/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// CheckRequest refuses a request that would store a placeholder as a setting, or that selects by a hidden text.
func CheckRequest(caller *access.Caller, m proto.Message) error {
	if planOf(m.ProtoReflect().Descriptor()).limits&settingInRequest != 0 {
		return eachSetting(m, func(path protopath.Path, _ sealanev1.Content_Value, text string) error {
			if !placeholder.MatchString(text) || fieldName(path) == "target_description" { // which is ignored
				return nil
			}
			return apierr.Invalid(fieldName(path), "is a placeholder, since it was read without the right to edit it; "+
				"give the real value, or read the definition again with the role admin")
		})
	}
	if !caller.HidesPayloads() {
		return nil
	}
	return protorange.Range(m.ProtoReflect(), func(path protopath.Values) error {
		if part, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			return checkFilter(caller, part.Interface())
		}
		return nil
	})
}

// checkFilter refuses to select dead letters by the text of their errors, by which that text could be guessed.
func checkFilter(caller *access.Caller, part proto.Message) error {
	filter, _ := part.(*sealanev1.DeadLetterFilter)
	if list, ok := part.(*sealanev1.ListDeadLettersRequest); ok {
		filter = &sealanev1.DeadLetterFilter{Error: list.GetError(), Selector: list.GetSelector()}
	}
	s, err := request.ExpandSelector(caller.Namespace, "", filter)
	if err == nil && (s.Filter.GetError() != "" || s.ErrorHash != 0 || s.CauseHash != 0) {
		return fmt.Errorf("%w: with hide_payloads, select by error_class and not by the text of an error",
			access.ErrRole)
	}
	return err
}

// eachSetting visits the texts of a message that are marked URL or SETTING, at any depth.
func eachSetting(m proto.Message, visit func(protopath.Path, sealanev1.Content_Value, string) error) error {
	return protorange.Options{Stable: true}.Range(m.ProtoReflect(), func(at protopath.Values) error {
		text, ok := at.Index(-1).Value.Interface().(string)
		if !ok {
			return nil
		}
		field := at.Path.Index(-1).FieldDescriptor()
		if field == nil { // an element of a list or a map
			field = at.Path.Index(-2).FieldDescriptor()
		}
		if content := ContentOf(field); limitsByContent[content]&settingInRequest != 0 {
			return visit(at.Path, content, text)
		}
		return nil
	}, nil)
}

func urlsIn(d *sealanev1.Destination) (urls []string) {
	_ = eachSetting(d, func(_ protopath.Path, content sealanev1.Content_Value, text string) error { // it cannot fail
		if content == sealanev1.Content_URL && webURL.MatchString(text) {
			urls = append(urls, text)
		}
		return nil
	})
	return urls
}

// fieldName names a field from its definition on, as the errors of validation do.
func fieldName(path protopath.Path) string {
	var names []string
	for _, step := range path {
		f := step.FieldDescriptor()
		if f != nil && !strings.HasSuffix(string(f.ContainingMessage().Name()), "Request") {
			names = append(names, string(f.Name()))
		}
	}
	return strings.Join(names, ".")
}

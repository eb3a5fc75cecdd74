package destinationapi

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/input"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// settingsOf returns the sorted paths of the settings that a definition has. A secret is one setting.
func settingsOf(d *sealanev1.Destination) (fields []string) {
	for _, field := range input.SetPaths(d.ProtoReflect()) {
		top, _, _ := strings.Cut(field, ".")
		fd := d.ProtoReflect().Descriptor().Fields().ByName(protoreflect.Name(top))
		if top == "name" || top == "saved_secrets" || input.IsOutputOnly(fd) {
			continue
		}
		fields = append(fields, wholeSecret(field))
	}
	return fields
}

// wholeSecret returns the path of a secret for that of its source, and any other path unchanged.
func wholeSecret(field string) string {
	secret := (*sealanev1.SecretReference)(nil).ProtoReflect().Descriptor()
	parent, last, _ := strings.CutLast(field, ".")
	if secret.Fields().ByName(protoreflect.Name(last)) == nil {
		return field
	}
	// The key of a map may end in the same way.
	if p := pathsOf([]string{field}); len(p) == 1 && p[0].Field().ContainingMessage() == secret {
		return parent
	}
	return field
}

// pathsOf parses field paths of a Destination. It skips unknown paths, which a later release may have stored.
func pathsOf(texts []string) (paths []input.Path) {
	for _, text := range texts {
		if p, err := input.ParsePath((*sealanev1.Destination)(nil).ProtoReflect().Descriptor(), text); err == nil {
			paths = append(paths, p)
		}
	}
	return paths
}

// copyFields gives some fields of dst the values that they have in src.
func copyFields(dst, src *sealanev1.Destination, fields ...string) {
	for _, p := range pathsOf(fields) {
		p.Copy(dst.ProtoReflect(), src.ProtoReflect())
	}
}

// without returns a copy of d that lacks the given fields.
func without(d *sealanev1.Destination, fields ...string) *sealanev1.Destination {
	d = proto.CloneOf(d)
	for _, p := range pathsOf(fields) {
		p.Prune(d.ProtoReflect())
	}
	return d
}

// sameAt reports whether two definitions have the same value at a path.
func sameAt(p input.Path, a, b *sealanev1.Destination) bool {
	x, inA := p.Get(a.ProtoReflect())
	y, inB := p.Get(b.ProtoReflect())
	return inA && inB && x.Equal(y)
}

// except returns the fields that are not among the others. It sorts those first, because a request can have many.
func except(fields, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(fields), func(field string) bool {
		_, found := slices.BinarySearch(others, field)
		return found
	})
}

// common returns the fields that are also among the others.
func common(fields, others []string) []string { return except(fields, except(fields, others)) }

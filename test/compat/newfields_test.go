package compat

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/contract/newfields"
	"github.com/sealane/sealane/internal/rules"
)

// mayBeIgnored are the new fields whose loss does not change what a request asks for. Give each its reason.
var mayBeIgnored = map[protoreflect.FullName]bool{
	// Release 0.14 fills in no such ID. A file that has one is applied there as that release applies any file.
	"sealane.v1.Destination.namespace_creation_id": true,
	// It is output only, and is in a request only when a status that was read is applied again.
	"sealane.v1.Subscription.waiting": true,
	// Without these, retention keeps what a backup needs for two minutes longer.
	"sealane.v1.BackupRequest.hold_id": true,
	"sealane.v1.BackupRequest.release": true,
}

// TestNewFieldsAreListed builds, for each RPC of the last release, one request for each field and enum value that it
// can hold today. Package newfields must report exactly those that the release's descriptors lack.
func TestNewFieldsAreListed(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		c := &fieldCheck{t: t, version: r.version, released: r.descriptors(t)}
		c.released.RangeFilesByPackage("sealane.v1", func(f protoreflect.FileDescriptor) bool {
			for i := range f.Services().Len() {
				methods := f.Services().Get(i).Methods()
				for j := range methods.Len() {
					request, err := protoregistry.GlobalTypes.FindMessageByName(methods.Get(j).Input().FullName())
					must(t, err)
					c.checkMessage(request, nil, request.Descriptor())
				}
			}
			return true
		})
		if c.requests == 0 {
			t.Error("the descriptors have no request")
		}
	})
}

func (r release) descriptors(t *testing.T) *protoregistry.Files {
	compressed, err := os.ReadFile(r.testdata("api.binpb.zst"))
	must(t, err)
	decoder, err := zstd.NewReader(nil)
	must(t, err)
	defer decoder.Close()
	encoded, err := decoder.DecodeAll(compressed, nil)
	must(t, err)
	var set descriptorpb.FileDescriptorSet
	must(t, proto.Unmarshal(encoded, &set))
	files, err := protodesc.NewFiles(&set)
	must(t, err)
	return files
}

// fieldCheck compares the current requests with one release.
type fieldCheck struct {
	t        *testing.T
	version  rules.Version
	released *protoregistry.Files
	requests int
}

// fieldPath leads from a request to a field in it.
type fieldPath []protoreflect.FieldDescriptor

// elementOf returns the descriptor of a field's values.
func elementOf(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	if f.IsMap() {
		return f.MapValue()
	}
	return f
}

func (c *fieldCheck) isNew(d protoreflect.Descriptor) bool {
	_, err := c.released.FindDescriptorByName(d.FullName())
	return err != nil && !mayBeIgnored[d.FullName()]
}

// checkMessage checks the fields of the message at the end of a path.
func (c *fieldCheck) checkMessage(request protoreflect.MessageType, to fieldPath, m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if slices.Contains(to, f) {
			continue // a recursive message
		}
		path := append(slices.Clone(to), f)
		enum, nested := elementOf(f).Enum(), elementOf(f).Message()
		if enum != nil && !c.isNew(f) {
			for j := range enum.Values().Len() {
				value := enum.Values().Get(j)
				c.checkRequest(request, path, value.Number(), value)
			}
			continue
		}
		c.checkRequest(request, path, 1, f)
		if nested != nil && !c.isNew(f) && !mayBeIgnored[f.FullName()] {
			c.checkMessage(request, path, nested)
		}
	}
}

// checkRequest checks a request that sets only the path. what is the field or enum value in question.
func (c *fieldCheck) checkRequest(
	request protoreflect.MessageType, path fieldPath, enum protoreflect.EnumNumber, what protoreflect.Descriptor,
) {
	c.requests++
	root := request.New()
	m := root
	for _, f := range path {
		if v := setField(m, f, enum); elementOf(f).Message() != nil {
			m = v.Message()
		}
	}
	switch reported := newfields.In(root.Interface()); {
	case c.isNew(what) && len(reported) == 0:
		c.t.Errorf("release %d ignores %s in a %s: add it to internal/contract/newfields/added.go",
			c.version, what.FullName(), request.Descriptor().Name())
	case !c.isNew(what) && len(reported) > 0:
		c.t.Errorf("release %d knows %s, but %q is reported as new", c.version, what.FullName(), reported)
	}
}

// setField gives a field one value, and returns it.
func setField(m protoreflect.Message, f protoreflect.FieldDescriptor, enum protoreflect.EnumNumber) protoreflect.Value {
	var v protoreflect.Value
	switch {
	case f.IsMap():
		entries := m.Mutable(f).Map()
		v = nonzero(entries.NewValue(), enum)
		entries.Set(nonzero(f.MapKey().Default(), 0).MapKey(), v)
	case f.IsList():
		list := m.Mutable(f).List()
		v = nonzero(list.NewElement(), enum)
		list.Append(v)
	default:
		v = nonzero(m.NewField(f), enum)
		m.Set(f, v)
	}
	return v
}

func nonzero(zero protoreflect.Value, enum protoreflect.EnumNumber) protoreflect.Value {
	for _, v := range []any{true, "x", []byte("x"), int32(1), int64(1), uint32(1), uint64(1), float32(1), 1.0, enum} {
		if fmt.Sprintf("%T", v) == fmt.Sprintf("%T", zero.Interface()) {
			return protoreflect.ValueOf(v)
		}
	}
	return zero // an empty message
}

// TestNewRequestsAreRefused sends a message's namespace to the last release without that field, whose node would ignore
// it and store the message in the caller's own namespace.
func TestNewRequestsAreRefused(t *testing.T) {
	cluster, node := newSingleNode(t, release{"0.13", 13}.binary(t))
	must(t, cluster.Start(step(t)))
	const file = "name: orders\nhttp:\n  url: http://127.0.0.1:1/\n"
	_, err := currentBinary(t).output(step(t), file, "destination", "apply", "-f", "-", "--addr", node.Site.GRPC)
	must(t, err)
	c, err := client.Dial(node.Site.GRPC, client.Options{})
	must(t, err)
	defer c.Close()
	_, err = c.Submit(step(t), client.Message{Destination: "orders", Namespace: new("acme")})
	_, refused := errors.AsType[*client.NotAcceptedError](err)
	if !refused || !strings.Contains(err.Error(), "nothing was sent") {
		t.Errorf("a submit with a namespace: %v", err)
	}
	_, err = c.Submit(step(t), client.Message{Destination: "orders"})
	must(t, err)
}

// Command dumpapi writes the descriptors of the public API, with those that they import, to standard output as a
// compressed FileDescriptorSet. The script test/compat/record runs it inside a released source tree.
package main

import (
	"log"
	"os"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	_ "github.com/sealane/sealane/api/gen/sealane/v1" // registers the descriptors
)

func main() {
	var set descriptorpb.FileDescriptorSet
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
		return true
	})
	slices.SortFunc(set.File, func(a, b *descriptorpb.FileDescriptorProto) int {
		return strings.Compare(a.GetName(), b.GetName())
	})
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(&set)
	if err != nil {
		log.Fatal(err)
	}
	w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := os.Stdout.Write(w.EncodeAll(encoded, nil)); err != nil {
		log.Fatal(err)
	}
}

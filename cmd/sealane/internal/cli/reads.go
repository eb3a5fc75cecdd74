package cli

import (
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// ReadFlags holds the flags that say how fresh a read must be.
type ReadFlags struct {
	consistency string
	Position    string
	Wait        time.Duration
}

func (r *ReadFlags) Register(c *cobra.Command) {
	c.Flags().StringVar(&r.consistency, "consistency", "",
		"local, position or linearizable; default: "+
			"position with --position, else a read that includes all that this node has acknowledged")
	c.Flags().StringVar(&r.Position, "position", "", "log position (shard:index) that the result must include")
	DurationVar(c.Flags(), &r.Wait, "wait", 5*time.Second, "how long to wait for the position, up to 60s")
}

// Fill writes the flags into a request's fields consistency, wait, and position or, for a list, positions.
func (r ReadFlags) Fill(req proto.Message) error {
	level, err := EnumFlag[sealanev1.Consistency_Value]("consistency", r.consistency, "local, position or linearizable")
	if err != nil {
		return err
	}
	m := req.ProtoReflect()
	fields := m.Descriptor().Fields()
	m.Set(fields.ByName("consistency"), protoreflect.ValueOfEnum(level.Number()))
	m.Set(fields.ByName("wait"), protoreflect.ValueOfMessage(durationpb.New(r.Wait).ProtoReflect()))
	if single := fields.ByName("position"); single != nil {
		m.Set(single, protoreflect.ValueOfString(r.Position))
	} else if r.Position != "" {
		m.Mutable(fields.ByName("positions")).List().Append(protoreflect.ValueOfString(r.Position))
	}
	return nil
}

// CheckReads turns a read that did not reach its position into an error.
func CheckReads(position string, reads ...*sealanev1.ReadMetadata) error {
	for _, r := range reads {
		if r.GetStatus() == sealanev1.ReadStatus_PENDING {
			return &pendingError{position, r.GetAppliedPosition()}
		}
	}
	return nil
}

// PrintRead prints the result of reading one object, as JSON or with show. It returns an error instead if the read
// failed or did not reach its position.
func PrintRead[T proto.Message](
	a *App, r *ReadFlags, m T, read *sealanev1.ReadMetadata, err error, show func(io.Writer, T),
) error {
	if err == nil {
		err = CheckReads(r.Position, read)
	}
	return a.Print(m, err, func() error {
		show(a.Out, m)
		return nil
	})
}

package cli

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/sealane/sealane/internal/input"
)

// DurationVar defines a flag that takes a duration, such as 90s or 7d.
func DurationVar(f *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	f.Var((*durationValue)(p), name, usage)
}

type durationValue time.Duration

func (*durationValue) Type() string { return "duration" }

func (v *durationValue) String() string {
	if *v <= 0 { // a negative value stands for a default that the flag's help describes
		return "0" // the help omits a default of "0", but not one of "0s"
	}
	return time.Duration(*v).String()
}

func (v *durationValue) Set(text string) error {
	d, err := input.Duration(text)
	if err == nil {
		*v = durationValue(d)
	}
	return err
}

// SizeVar defines a flag that takes a number of bytes, such as 65536 or 1MiB.
func SizeVar[N int | int64](f *pflag.FlagSet, p *N, name string, value N, usage string) {
	*p = value
	f.Var(sizeValue[N]{p}, name, usage)
}

type sizeValue[N int | int64] struct{ bytes *N }

func (sizeValue[N]) Type() string { return "size" }

func (v sizeValue[N]) String() string { return fmt.Sprint(*v.bytes) }

func (v sizeValue[N]) Set(text string) error {
	n, err := input.Size(text, input.Ranges[fmt.Sprintf("%T", *v.bytes)])
	if err == nil {
		*v.bytes = N(n.Int64())
	}
	return err
}

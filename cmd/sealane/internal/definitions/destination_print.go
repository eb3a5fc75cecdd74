package definitions

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

// writeDestination prints a destination as a file that can be applied again. Fields that the node has added are printed
// as comments.
func writeDestination(w io.Writer, d *sealanev1.Destination) error {
	by := ""
	if d.GetCreatedBy() != "" {
		by = " by " + cli.Printable(d.GetCreatedBy())
	}
	fmt.Fprintf(w, "# version %d, applied %s%s, namespace %s\n", d.GetVersion(), cli.Time(d.GetCreatedAt()), by,
		d.GetNamespace())
	if reason := d.GetRotationReason(); reason != "" {
		fmt.Fprintf(w, "# the signing secret was rotated: %s\n", cli.Printable(reason))
	}
	if id := d.GetExternalId(); id != "" {
		fmt.Fprintf(w, "# the role's trust policy must demand the external ID %s\n", cli.Printable(id))
	}
	if span := d.GetRetrySpan(); span != nil {
		fmt.Fprintf(w, "# retries last %s\n", input.About(span.AsDuration()))
	}
	return WriteDefinition(w, commentOutProfile(w, d), nil)
}

// commentOutProfile prints the fields that the destination's profile has set as comments, and returns the destination
// without them. Applying the printed file then takes those values from the profile again, instead of fixing them as
// explicit settings.
func commentOutProfile(w io.Writer, d *sealanev1.Destination) *sealanev1.Destination {
	if len(d.GetSetByProfile()) > 0 {
		fmt.Fprintf(w, "# set by the profile %s:\n", cli.Printable(d.GetProfile()))
	}
	rest := proto.CloneOf(d)
	for _, field := range d.GetSetByProfile() {
		p, err := input.ParsePath(d.ProtoReflect().Descriptor(), field)
		if err != nil {
			continue // a field of a later release, which is not printed either
		}
		if v, set := p.Get(d.ProtoReflect()); set {
			fmt.Fprintf(w, "#   %s: %s\n", p, profileValue(d, p, v))
			p.Prune(rest.ProtoReflect())
		}
	}
	return rest
}

func profileValue(d *sealanev1.Destination, p input.Path, v protoreflect.Value) string {
	n := YAMLField(v, p.Field())
	text := cmp.Or(n.Value, "(the stored one is kept; without one, an apply makes a new one)")
	if n.Kind == yaml.SequenceNode {
		var items []string
		for _, item := range n.Content {
			items = append(items, item.Value)
		}
		text = "[" + strings.Join(items, ", ") + "]"
	}
	if slices.Contains(d.GetSetByPlatform(), p.String()) {
		text += " (the platform's default)"
	}
	return cli.Printable(text)
}

// shortRetries is the retry span below which retries are unlikely to outlast an ordinary outage. The server's warning
// on apply uses the same threshold.
const shortRetries = 10 * time.Minute

// noteShortRetries names the destinations whose retries would not outlast an ordinary outage, and says what to do.
func noteShortRetries(w io.Writer, rows []*sealanev1.Destination) {
	var short []string
	for _, d := range rows {
		if span := d.GetRetrySpan(); span != nil && span.AsDuration() < shortRetries {
			short = append(short, fmt.Sprintf("%s (%s)", d.GetName(), input.About(span.AsDuration())))
		}
	}
	if len(short) > 0 {
		fmt.Fprintf(w, "retries last less than %s: %s\n", input.FormatDuration(shortRetries), strings.Join(short, ", "))
		fmt.Fprintln(w, "to retry for about 2 days, apply each again without `retry` and `circuit.open_for`; "+
			"remove both from what `sealane destination get` prints")
	}
}

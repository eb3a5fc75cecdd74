package definitions

import (
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// writeDestination prints a destination as a file that can be applied again, with what the node added as a comment.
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
	if span := d.GetRetrySpan(); span != nil {
		fmt.Fprintf(w, "# retries last about %s\n", spanText(span))
	}
	return WriteDefinition(w, d, nil)
}

// shortRetries is the span below which retries are unlikely to outlast an ordinary outage. Apply warns at the same one.
const shortRetries = 10 * time.Minute

// noteShortRetries names the destinations whose retries would not outlast an ordinary outage, and says what to do.
func noteShortRetries(w io.Writer, rows []*sealanev1.Destination) {
	var short []string
	for _, d := range rows {
		if span := d.GetRetrySpan(); span != nil && span.AsDuration() < shortRetries {
			short = append(short, fmt.Sprintf("%s (%s)", d.GetName(), spanText(span)))
		}
	}
	if len(short) > 0 {
		fmt.Fprintf(w, "retries last less than %s: %s\n", fileDuration(shortRetries), strings.Join(short, ", "))
		fmt.Fprintln(w, "to retry for two days, apply each again without `retry` and `circuit.open_for`; "+
			"remove both from what `sealane destination get` prints")
	}
}

func spanText(span *durationpb.Duration) string {
	d := span.AsDuration()
	if d >= time.Hour {
		d = d.Round(time.Minute)
	}
	return fileDuration(d)
}

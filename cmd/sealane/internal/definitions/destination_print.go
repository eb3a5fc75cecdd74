package definitions

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

// writeDestination prints a destination as a file that can be applied again. Fields that the node has added are printed
// as comments.
func writeDestination(w io.Writer, d *sealanev1.Destination) error {
	by := cli.Prefixed(" by ", cli.Printable(d.GetCreatedBy()))
	fmt.Fprintf(w, "# version %d, applied %s%s\n", d.GetVersion(), cli.Time(d.GetCreatedAt()), by)
	target := &sealanev1.Destination{Adapter: d.GetAdapter(), Uncertainty: d.GetUncertainty()}
	if strings.Contains(target.String(), "(hidden") {
		fmt.Fprintln(w, "# hidden values are shown only to the role admin, and cannot be applied")
	}
	if reason := d.GetRotationReason(); reason != "" {
		fmt.Fprintf(w, "# the signing secret was rotated: %s\n", cli.Printable(reason))
	}
	if id := d.GetExternalId(); id != "" {
		fmt.Fprintf(w, "# the role's trust policy must demand the external ID %s\n", cli.Printable(id))
	}
	if span := d.GetRetrySpan(); span != nil {
		fmt.Fprintf(w, "# retries last %s\n", input.About(span.AsDuration()))
	}
	rest := proto.CloneOf(d)
	// Beside a schedule these defaults have no effect, but writing them would shorten the retries.
	if r := rest.GetRetry(); len(r.GetSchedule()) > 0 {
		commentOut(io.Discard, rest, slices.DeleteFunc([]string{"retry.max_backoff", "retry.multiplier"},
			func(field string) bool { return !slices.Contains(d.GetSetByDefault(), field) }), "")
	}
	commentOut(w, rest, d.GetSetByProfile(), "set by the profile "+cli.Printable(d.GetProfile()))
	commentOut(w, rest, d.GetSetByDefault(), "defaults")
	return WriteDefinition(w, rest, nil)
}

// commentOut prints fields that nobody has written as comments, and removes them from d. Applying the printed file then
// takes those values from the profile or the defaults again, instead of fixing them as explicit settings.
func commentOut(w io.Writer, d *sealanev1.Destination, fields []string, heading string) {
	if len(fields) > 0 {
		fmt.Fprintf(w, "# %s:\n", heading)
	}
	for _, field := range fields {
		p, err := input.ParsePath(d.ProtoReflect().Descriptor(), field)
		if err != nil {
			continue // a field of a later release, which is not printed either
		}
		if v, set := p.Get(d.ProtoReflect()); set {
			fmt.Fprintf(w, "#   %s: %s\n", p, profileValue(d, p, v))
			saveSecret(d, field, v)
			p.Prune(d.ProtoReflect())
		}
	}
}

// saveSecret copies a field to saved_secrets if it is an encrypted secret.
func saveSecret(d *sealanev1.Destination, field string, v protoreflect.Value) {
	m, isMessage := v.Interface().(protoreflect.Message)
	if !isMessage {
		return
	}
	if ref, _ := m.Interface().(*sealanev1.SecretReference); ref.GetEncrypted() != "" {
		if d.SavedSecrets == nil {
			d.SavedSecrets = &sealanev1.SavedSecrets{Destination: d.GetName(), Encrypted: map[string]string{}}
		}
		d.SavedSecrets.Encrypted[field] = ref.GetEncrypted()
	}
}

func profileValue(d *sealanev1.Destination, p input.Path, v protoreflect.Value) string {
	n := YAMLField(v, p.Field())
	text := cmp.Or(n.Value, "(the stored one is kept; without one, that of saved_secrets is used)")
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

func isRetrySetting(field string) bool { return strings.HasPrefix(field, "retry.") }

// noteShortRetries names the destinations whose retries would not outlast an ordinary outage, and says what to do.
func noteShortRetries(w io.Writer, rows []*sealanev1.Destination) {
	var short []string
	advice := "to retry for about 2 days, run `sealane destination update NAME --remove retry`"
	for _, d := range rows {
		if span := d.GetRetrySpan(); span != nil && span.AsDuration() < shortRetries {
			if slices.ContainsFunc(d.GetSetByPlatform(), isRetrySetting) {
				advice = "the platform's endpoint_defaults set such retries; " +
					"change them, and run `sealane platform apply-defaults`"
			}
			short = append(short, fmt.Sprintf("%s (%s)", d.GetName(), input.About(span.AsDuration())))
		}
	}
	if len(short) > 0 {
		fmt.Fprintf(w, "retries last less than %s: %s\n", input.FormatDuration(shortRetries), strings.Join(short, ", "))
		fmt.Fprintln(w, advice)
	}
}

package messages

import (
	"slices"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestCancelTakesEverySelectorOfList(t *testing.T) {
	notSelectors := []string{"consistency", "position", "wait", "limit", "page-token", "newest-first"}
	cancel := messageCancel(&cli.App{})
	messageList(&cli.App{}).Flags().VisitAll(func(f *pflag.Flag) {
		if slices.Contains(notSelectors, f.Name) {
			return
		}
		if own := cancel.Flags().Lookup(f.Name); own == nil || own.Usage != f.Usage {
			t.Errorf("message cancel lacks --%s, or has another", f.Name)
		}
		if f.Name != "idempotency-key" && !slices.Contains(filterFlags, f.Name) {
			t.Errorf("message cancel would ignore --%s beside an ID", f.Name)
		}
	})
}

// A selector that neither the operation nor the listing applies would cancel too much.
func TestEverySelectorIsApplied(t *testing.T) {
	ofOperation := []string{"destination", "subscription", "event-type", "accepted-after", "accepted-before", "since"}
	samples := map[string]string{"string": "scheduled", "bool": "true", "time": "2020-01-02T03:04:05Z"}
	var s selectors
	c := &cobra.Command{}
	s.register(&cli.App{}, c)
	c.Flags().VisitAll(func(f *pflag.Flag) {
		s = selectors{}
		if err := f.Value.Set(samples[f.Value.Type()]); err != nil {
			t.Fatal(err)
		}
		if err := s.parse(); err != nil {
			t.Fatal(err)
		}
		if want := !slices.Contains(ofOperation, f.Name); s.listedOnly() != want {
			t.Errorf("--%s needs the listing: %t, want %t", f.Name, !want, want)
		}
	})
}

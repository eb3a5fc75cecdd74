package audit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Report is what the audit found. Lost, Unexplained, WithoutAdmission, Wrong and Disorder must be empty.
type Report struct {
	Acknowledged, Open, Refused int // submits by their answer
	Found                       int // open submits that took effect
	Messages, Requests          int // in the ledger, at the receiver
	States                      map[string]int
	Stream                      StreamCounts

	// These count the messages that are sent to a receiver, and their attempts.
	Histories map[string]int // messages by the origins of their generations
	Attempts  int
	Rules     map[string]int // outcomes and resolutions by the rule that decided
	UnknownBy map[string]int // initial outcomes UNKNOWN by the rule that decided
	NotSentBy map[string]int // NOT_PUBLISHED because nothing was sent, by error class
	Recovered []Recovery
	Omitted   int // throttled attempts that the ledger only counts
	Credited  int // PUBLISHED because the receiver has another attempt of the generation
	Lies      int // RECEIVER_ERROR from a receiver that had acted
	Exports   int // dead letters that were exported
	Early     int // requests before deliver_at by the receiver's clock; allowed only if clocks were moved

	Lost             []string // acknowledged but missing, or without a state
	Unexplained      []string // a second request that nothing permitted, or two for one attempt
	WithoutAdmission []string // a request whose attempt is not in the ledger
	Wrong            []string // the ledger contradicts the receiver, the submitter, or itself
	Disorder         []string // messages or entries that were accepted or delivered in another order
}

// Recovery is an attempt that became UNKNOWN because its process or its leadership ended.
type Recovery struct {
	ID      string // the webhook ID
	Attempt *sealanev1.Attempt
}

func newReport() *Report {
	return &Report{
		States: map[string]int{}, Histories: map[string]int{}, Rules: map[string]int{},
		UnknownBy: map[string]int{}, NotSentBy: map[string]int{}, Stream: StreamCounts{Leases: map[string]int{}},
	}
}

func (r *Report) lost(format string, args ...any)        { add(&r.Lost, format, args...) }
func (r *Report) unexplained(format string, args ...any) { add(&r.Unexplained, format, args...) }
func (r *Report) unadmitted(format string, args ...any)  { add(&r.WithoutAdmission, format, args...) }
func (r *Report) wrong(format string, args ...any)       { add(&r.Wrong, format, args...) }
func (r *Report) disorder(format string, args ...any)    { add(&r.Disorder, format, args...) }

func add(list *[]string, format string, args ...any) {
	*list = append(*list, fmt.Sprintf(format, args...))
}

func (r *Report) count(m *sealanev1.Message) {
	history := ""
	for _, g := range m.Generations {
		history += strings.TrimSpace(g.Origin.String()+" "+g.OriginId) + "; "
		for _, at := range g.Attempts {
			evidence := at.Outcome.GetEvidence()
			r.Attempts++
			r.Rules[evidence.GetRule()]++
			for _, s := range at.Resolutions {
				r.Rules[s.Evidence.GetRule()]++
			}
			if at.Outcome.GetSideEffect() == sealanev1.SideEffect_UNKNOWN {
				r.UnknownBy[evidence.GetRule()]++
			} else if evidence.GetStatement() == beforeOwnership {
				r.NotSentBy[evidence.GetErrorClass()]++
			}
			r.noteRecovery(webhookID(m.Id, g.Number), at)
		}
	}
	r.Histories[history]++
}

func (r *Report) noteRecovery(id string, at *sealanev1.Attempt) {
	if e := at.Outcome.GetEvidence(); e.GetRule() == "RECOVERY" || e.GetErrorClass() == "RECOVERY" {
		r.Recovered = append(r.Recovered, Recovery{id, at})
	}
}

func (r *Report) violations() [][]string {
	return [][]string{r.Lost, r.Unexplained, r.WithoutAdmission, r.Wrong, r.Disorder}
}

// sort makes the report's text deterministic.
func (r *Report) sort() {
	for _, list := range r.violations() {
		slices.Sort(list)
	}
}

// Failed reports whether the audit found a violation.
func (r *Report) Failed() bool { return len(r.Problems()) > 0 }

// Problems returns the first violations of each kind. One cause often shows in every message.
func (r *Report) Problems() (problems []string) {
	const most = 20
	for _, list := range r.violations() {
		problems = append(problems, list[:min(most, len(list))]...)
		if len(list) > most {
			problems = append(problems, fmt.Sprintf("… and %d more", len(list)-most))
		}
	}
	return problems
}

func (r *Report) String() string {
	var b strings.Builder
	line := func(what string, n int) { fmt.Fprintf(&b, "  %-36s %d\n", what, n) }
	details := func(prefix string, counts map[string]int) {
		for _, key := range slices.Sorted(maps.Keys(counts)) {
			if counts[key] > 0 {
				line("  "+prefix+key, counts[key])
			}
		}
	}
	line("submits acknowledged", r.Acknowledged)
	line("submits refused", r.Refused)
	line("submits without a verdict", r.Open)
	line("  of these accepted after all", r.Found)
	line("messages in the ledger", r.Messages)
	details("", r.States)
	line("attempts in the ledger", r.Attempts)
	details("evidence by ", r.Rules)
	details("unknown by ", r.UnknownBy)
	details("certainly not sent: ", r.NotSentBy)
	details("", map[string]int{"only counted": r.Omitted, "credited for another": r.Credited})
	line("requests at the receiver", r.Requests)
	details("", map[string]int{"acted and answered with an error": r.Lies, "exports": r.Exports, "sent before deliver_at": r.Early})
	if r.Stream.Entries > 0 {
		fmt.Fprintf(&b, "  stream: %+v\n", r.Stream)
	}
	line("lost", len(r.Lost))
	line("unexplained duplicates", len(r.Unexplained))
	line("sends without admission", len(r.WithoutAdmission))
	line("ledger against receiver", len(r.Wrong))
	line("out of order", len(r.Disorder))
	for _, problem := range r.Problems() {
		fmt.Fprintf(&b, "    %s\n", problem)
	}
	return b.String()
}

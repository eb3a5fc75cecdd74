package demo

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/program/sink"
)

// finding counts the violations of one audit rule, and keeps a description of the first.
type finding struct {
	title string
	count int
	first string
}

func (f *finding) add(format string, args ...any) {
	if f.count == 0 {
		f.first = fmt.Sprintf(format, args...)
	}
	f.count++
}

// findings has one finding for each rule of the audit.
type findings struct {
	lost         finding // a message that was accepted, but is not in the ledger
	states       finding // a message that the listings show in no state or in several
	phantom      finding // a DELIVERED message that the receiver never saw
	unadmitted   finding // a request that matches no attempt in the ledger
	twice        finding // several requests for one recorded attempt
	unexplained  finding // a duplicate that no policy or operator permitted
	contradicted finding // an outcome that the receiver's record contradicts
	altered      finding // the payload received differs from the one submitted
}

func newFindings() *findings {
	return &findings{
		lost:         finding{title: "acknowledged messages lost"},
		states:       finding{title: "messages not in exactly one state"},
		phantom:      finding{title: "messages called delivered that the receiver never saw"},
		unadmitted:   finding{title: "requests that the ledger does not have"},
		twice:        finding{title: "attempts that were sent more than once"},
		unexplained:  finding{title: "unexplained duplicates"},
		contradicted: finding{title: "outcomes that the receiver's record contradicts"},
		altered:      finding{title: "payloads that arrived changed"},
	}
}

func (f *findings) all() []*finding {
	return []*finding{
		&f.lost, &f.states, &f.phantom, &f.unadmitted, &f.twice, &f.unexplained, &f.contradicted, &f.altered,
	}
}

// row holds the counts for one destination in the audit's table.
type row struct {
	acknowledged, delivered, deadLettered, other int
	requests, afterRefusal, permitted            int
}

// admission names one admitted attempt: its webhook ID, its generation and its number.
type admission struct {
	webhookID           string
	generation, attempt uint32
}

// ledger is the node's record of all messages, indexed for comparison with the receiver's record.
type ledger struct {
	messages map[string]*sealanev1.Message // by id, which is also the webhook-id
	attempts map[admission]*sealanev1.Attempt
	listed   map[string]int // how often the listing shows an id
	export   *sealanev1.DeadLetterExport
}

// audit compares the receiver's record with the ledger, in both directions.
func (d *demo) audit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*stepBound)
	defer cancel()
	l, err := d.readLedger(ctx)
	if err != nil {
		return err
	}
	for _, n := range d.nodes {
		if err := n.stop(); err != nil {
			return err
		}
	}
	d.out.tell("Each node is asked to stop (SIGTERM), drains, and exits with 0.")
	record, err := d.receiver.record()
	if err != nil {
		return err
	}
	f := newFindings()
	rows := judge(d.sent, l, record, f)
	judgeGroups(&d.consumed, l, rows, f)
	d.out.tell("Every request in the receiver's own record is looked up in the ledger, " +
		"and every acknowledged message in both.")
	d.out.tell("So is every call of a consumer's handler.")
	d.out.blank()
	d.printRows(rows)
	d.out.blank()
	failed := false
	for _, x := range f.all() {
		d.out.tell("%-56s %6d", x.title, x.count)
		if x.count > 0 {
			failed = true
			d.out.tell("  first: %s", x.first)
		}
	}
	if failed {
		return ErrAudit
	}
	return nil
}

// readLedger reads every acknowledged message, and everything that the listing shows.
func (d *demo) readLedger(ctx context.Context) (*ledger, error) {
	l := &ledger{
		messages: map[string]*sealanev1.Message{},
		attempts: map[admission]*sealanev1.Attempt{},
		listed:   map[string]int{},
	}
	ids := make([]string, 0, len(d.sent))
	for _, s := range d.sent {
		ids = append(ids, s.id)
	}
	for m, err := range d.client.Messages(ctx, &sealanev1.ListMessagesRequest{
		Consistency: sealanev1.Consistency_linearizable,
		PageSize:    1000,
	}) {
		if err != nil {
			return nil, err
		}
		l.listed[m.GetId()]++
		ids = append(ids, m.GetId())
	}
	for _, id := range ids {
		if l.messages[id] != nil {
			continue
		}
		m, err := d.message(ctx, id)
		if err != nil {
			return nil, err
		}
		l.add(m)
	}
	dead, err := d.deadLetter(ctx)
	if err != nil {
		return nil, err
	}
	l.addExport(dead.GetExport())
	return l, nil
}

func (l *ledger) add(m *sealanev1.Message) {
	l.messages[m.GetId()] = m
	for _, g := range m.GetGenerations() {
		for _, t := range g.GetAttempts() {
			l.attempts[admission{m.GetId(), g.GetNumber(), t.GetNumber()}] = t
		}
	}
}

// addExport adds the export of a dead letter. The node keeps its first and last attempt, and the demo's export has two.
func (l *ledger) addExport(x *sealanev1.DeadLetterExport) {
	l.export = x
	for _, t := range x.GetKeptAttempts() {
		l.attempts[admission{x.GetExportId(), 1, t.GetNumber()}] = t
	}
}

// judge compares the acknowledged messages, the ledger and the receiver's record. It adds violations to f, and returns
// the counts by destination. It does no I/O, so a test can feed it false records.
func judge(all []sent, l *ledger, record []sink.Record, f *findings) map[string]*row {
	rows := map[string]*row{}
	of := func(destination string) *row {
		if rows[destination] == nil {
			rows[destination] = &row{}
		}
		return rows[destination]
	}
	seen := map[admission]sink.Record{}
	for _, r := range record {
		judgeRequest(r, l, seen, of, f)
	}
	judgeExport(l.export, seen, f)
	acknowledged := map[string]bool{}
	for _, s := range all {
		acknowledged[s.id] = true
		judgeMessage(s, l, seen, of(s.destination), f)
	}
	for id, n := range l.listed {
		if n != 1 {
			f.states.add("%s is listed %d times", id, n)
		}
		if !acknowledged[id] && l.messages[id].GetStream() == "" {
			f.states.add("%s is in the ledger, and no submit got it as an answer", id)
		}
	}
	return rows
}

// judgeRequest looks one request of the receiver up in the ledger.
func judgeRequest(r sink.Record, l *ledger, seen map[admission]sink.Record, of func(string) *row, f *findings) {
	at := admission{r.WebhookID, uint32(max(r.Generation, 1)), uint32(r.Attempt)}
	t, m := l.attempts[at], l.messages[r.WebhookID]
	if t == nil {
		f.unadmitted.add("request %d, webhook-id %s, attempt %d", r.Sequence, r.WebhookID, r.Attempt)
		return
	}
	destination := m.GetDestination()
	isExport := r.WebhookID == l.export.GetExportId()
	if isExport {
		destination = l.export.GetDestination()
	}
	w := of(destination)
	w.requests++
	if _, again := seen[at]; again {
		f.twice.add("webhook-id %s, attempt %d: request %d is one too many", r.WebhookID, r.Attempt, r.Sequence)
	}
	seen[at] = r
	if !isExport && r.SHA256 != m.GetPayloadSha256() { // an export's body wraps the payload
		f.altered.add("request %d of %s", r.Sequence, m.GetId())
	}
	if s := status(t); s != 0 && int(s) != r.Answered {
		f.contradicted.add("%s attempt %d: the ledger has status %d, the receiver answered %d", r.WebhookID, r.Attempt,
			s, r.Answered)
	}
	if t.GetNumber() == 1 {
		return
	}
	switch t.GetWork() {
	case sealanev1.Work_UNCERTAIN_RETRY, sealanev1.Work_OPERATOR_RETRY:
		w.permitted++
	default:
		w.afterRefusal++
		explainRetry(at, l, f)
	}
}

// judgeExport checks that the receiver has seen the last attempt of an export that is called PUBLISHED.
func judgeExport(x *sealanev1.DeadLetterExport, seen map[admission]sink.Record, f *findings) {
	_, arrived := seen[admission{x.GetExportId(), 1, x.GetAttempts()}]
	if x.GetState() == sealanev1.ExportState_PUBLISHED && !arrived {
		f.phantom.add("%s to %s", x.GetExportId(), x.GetDestination())
	}
}

// explainRetry checks that an ordinary retry was sent only after every earlier attempt was refused with evidence, and
// that a retry after a receiver's error is marked as a possible duplicate.
func explainRetry(at admission, l *ledger, f *findings) {
	for n := uint32(1); n < at.attempt; n++ {
		before := l.attempts[admission{at.webhookID, at.generation, n}]
		e := before.GetOutcome().GetEvidence()
		effect := before.GetOutcome().GetSideEffect()
		marked := effect == sealanev1.SideEffect_RECEIVER_ERROR && l.messages[at.webhookID].GetPossibleDuplicate()
		isExport := at.webhookID == l.export.GetExportId() // its receiver drops a repeated export ID
		if effect != sealanev1.SideEffect_NOT_PUBLISHED && !marked && !isExport || e.GetRule() == "" {
			f.unexplained.add("%s attempt %d left although attempt %d was %s", at.webhookID, at.attempt, n, effect)
			return
		}
	}
}

// judgeMessage checks one acknowledged message against the ledger and the receiver's record.
func judgeMessage(s sent, l *ledger, seen map[admission]sink.Record, w *row, f *findings) {
	w.acknowledged++
	m := l.messages[s.id]
	if m == nil {
		f.lost.add("%s to %s", s.id, s.destination)
		return
	}
	if l.listed[s.id] == 0 {
		f.states.add("%s is in no listing", s.id)
	}
	switch m.GetState() {
	case sealanev1.GenerationState_DELIVERED:
		w.delivered++
	case sealanev1.GenerationState_DEAD_LETTERED:
		w.deadLettered++
		return
	default:
		w.other++
		return
	}
	for _, g := range m.GetGenerations() {
		for _, t := range g.GetAttempts() {
			_, ok := seen[admission{s.id, g.GetNumber(), t.GetNumber()}]
			if ok && t.GetSideEffect() == sealanev1.SideEffect_PUBLISHED {
				return
			}
		}
	}
	f.phantom.add("%s to %s", s.id, s.destination)
}

func (d *demo) printRows(rows map[string]*row) {
	const layout = "%-12v %12v %9v %13v %6v   %8v %13v %15v"
	line := func(args ...any) { d.out.tell("%s", strings.TrimRight(fmt.Sprintf(layout, args...), " ")) }
	line("destination", "acknowledged", "delivered", "dead-lettered", "other", "requests", "after refusal",
		"permitted again")
	total := row{}
	for _, name := range []string{orders, stock, invoices, archive, payments, shipping, mailers, analytics, events} {
		r := cmp.Or(rows[name], &row{})
		r.print(name, line)
		total.acknowledged += r.acknowledged
		total.delivered += r.delivered
		total.deadLettered += r.deadLettered
		total.other += r.other
		total.requests += r.requests
		total.afterRefusal += r.afterRefusal
		total.permitted += r.permitted
	}
	total.print("total", line)
}

func (r *row) print(name string, line func(...any)) {
	line(name, r.acknowledged, r.delivered, r.deadLettered, r.other, r.requests, r.afterRefusal, r.permitted)
}

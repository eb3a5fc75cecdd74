package audit

import (
	"cmp"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/shard/record"
)

// log is what the ledger shows of the shards' logs.
type log struct {
	admissions []admission
	submits    []acceptance
}

type admission struct {
	record.Position
	term    uint64
	process string
}

type acceptance struct {
	record.Position
	*Submitted
}

// index returns the log index of a position, and 0 for none.
func index(position string) uint64 {
	p, _ := record.ParsePosition(position)
	return p.Index
}

func (r *Report) position(of, text string) record.Position {
	p, err := record.ParsePosition(text)
	if err != nil {
		r.wrong("%s: %v", of, err)
	}
	return p
}

func (l *log) addAdmissions(m *sealanev1.Message, r *Report) {
	for _, g := range m.Generations {
		for _, at := range g.Attempts {
			process := at.Owner.GetNode() + "/" + at.Owner.GetBootId()
			l.admissions = append(l.admissions, admission{r.position(m.Id, at.AdmittedPosition), at.Owner.GetTerm(), process})
		}
	}
}

func (l *log) addSubmit(s *Submitted, m *sealanev1.Message, r *Report) {
	if p := r.position(m.Id, m.AcceptedPosition); !s.Began.IsZero() && !s.Ended.IsZero() {
		l.submits = append(l.submits, acceptance{p, s})
	}
}

// checkTerms requires that one process made all admissions of a term, and that no term follows a higher one.
func (l *log) checkTerms(r *Report) {
	slices.SortFunc(l.admissions, func(x, y admission) int {
		return cmp.Or(cmp.Compare(x.Shard, y.Shard), cmp.Compare(x.Index, y.Index), cmp.Compare(x.term, y.term))
	})
	for i := 1; i < len(l.admissions); i++ {
		switch before, at := l.admissions[i-1], l.admissions[i]; {
		case at.Shard != before.Shard:
		case at.term < before.term:
			r.wrong("shard %d: term %d admitted at %d, after term %d at %d",
				at.Shard, at.term, at.Index, before.term, before.Index)
		case at.term == before.term && at.process != before.process:
			r.wrong("shard %d: term %d has two leaders, %s and %s", at.Shard, at.term, before.process, at.process)
		}
	}
}

// checkRealTime requires that no submit is in the log ahead of one that was acknowledged before it began.
func (l *log) checkRealTime(r *Report) {
	slices.SortFunc(l.submits, func(x, y acceptance) int {
		return cmp.Or(cmp.Compare(x.Shard, y.Shard), cmp.Compare(x.Index, y.Index))
	})
	var latest acceptance // of the submits so far in the shard's log, the one that began last
	for i, s := range l.submits {
		if i == 0 || s.Shard != latest.Shard || s.Began.After(latest.Began) {
			latest = s
		}
		if s.Ended.Before(latest.Began) {
			r.disorder("%s was accepted before %s, which was acknowledged before it began", latest.MessageID, s.MessageID)
		}
	}
}

// checkPauses requires that nothing was admitted between the positions at which a pause and its resume took effect.
func (a *auditor) checkPauses(m *sealanev1.Message) {
	for _, p := range a.Pauses {
		if p.Destination != m.Destination {
			continue
		}
		for _, g := range m.Generations {
			for _, at := range g.Attempts {
				admitted := a.report.position(m.Id, at.AdmittedPosition)
				from, to := effective(p.Paused, admitted.Shard), effective(p.Resumed, admitted.Shard)
				if from != 0 && from < admitted.Index && admitted.Index < to {
					a.report.wrong("%s-%d attempt %d: admitted at %d, while paused from %d to %d",
						m.Id, g.Number, at.Number, admitted.Index, from, to)
				}
			}
		}
	}
}

// effective returns the index at which an operation took effect in a shard, and 0 if it did not.
func effective(o *sealanev1.Operation, shard uint16) uint64 {
	for _, t := range o.GetTargets() {
		if !t.ControlGroup && t.GetShard() == uint32(shard) {
			return index(t.EffectivePosition)
		}
	}
	return 0
}

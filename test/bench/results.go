package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// results holds all results of a benchmark. It is written to results.json.
type results struct {
	Started  time.Time `json:"started"`
	Machine  machine   `json:"machine"`
	Options  string    `json:"options"`
	Rate     int       `json:"rate"` // of the open loops
	Systems  []system  `json:"systems"`
	Runs     []run     `json:"runs"`
	Scale    []fact    `json:"scale,omitempty"`
	Stolen   []float64 `json:"stolen,omitempty"` // of the runs behind Scale
	Failures []string  `json:"failures,omitempty"`

	Distances []measuredDistance `json:"distances,omitempty"`
}

// system is a contender as the results name it.
type system struct {
	Name     string   `json:"name"`
	Title    string   `json:"title"`
	Product  string   `json:"product"`
	Nodes    int      `json:"nodes"`
	Peer     bool     `json:"peer"`
	Settings []string `json:"settings"`
	NotHere  string   `json:"not_here,omitempty"`
}

// fact is one figure of a part that measures only Sealane.
type fact struct {
	Part string `json:"part"`
	What string `json:"what"`
	estimate
	Unit    string   `json:"unit"`
	Limit   *float64 `json:"limit,omitempty"`    // where there is a goal
	AtLeast bool     `json:"at_least,omitempty"` // the limit is a lower bound, not an upper one
}

func (r *results) addContenders(all []*contender) {
	for _, c := range all {
		r.Systems = append(r.Systems, system{
			Name: c.name, Title: c.title, Product: cmp.Or(c.product, c.title), Nodes: max(c.nodes, 1),
			Peer: c.peer, Settings: c.settings, NotHere: c.absent,
		})
	}
}

// of returns one metric of a system's runs in a part, by round. It omits runs that failed or did not measure it.
func (r *results) of(part, name string, number func(run) *float64) map[int]float64 {
	out := map[int]float64{}
	for _, x := range r.Runs {
		if x.Part == part && x.System == name {
			if v := number(x); v != nil {
				out[x.Round] = *v
			}
		}
	}
	return out
}

// figure is the median of a number over the rounds, with its interval.
func (r *results) figure(part, name string, number func(run) *float64) estimate {
	var v []float64
	for _, x := range r.of(part, name, number) {
		v = append(v, x)
	}
	return estimateOf(v)
}

// ratio is the median, over the rounds, of one system's rate to the other's in the same round.
func (r *results) ratio(part, name, to string, number func(run) *float64) estimate {
	below := r.of(part, to, number)
	var v []float64
	for round, x := range r.of(part, name, number) {
		if y := below[round]; y > 0 {
			v = append(v, x/y)
		}
	}
	return estimateOf(v)
}

// has reports whether a system has a run in a part.
func (r *results) has(part, name string) bool {
	return slices.ContainsFunc(r.Runs, func(x run) bool { return x.Part == part && x.System == name })
}

// write writes the page, the charts and the raw numbers to a directory.
func (r *results) write(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	raw, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "results.json"), append(raw, '\n'), 0o644),
		os.WriteFile(filepath.Join(dir, "results.txt"), []byte(r.page()), 0o644),
		r.draw(dir),
	)
}

// readResults joins what earlier invocations wrote to some directories.
func readResults(dirs []string) (all *results, err error) {
	for _, dir := range dirs {
		r := &results{}
		raw, err := os.ReadFile(filepath.Join(dir, "results.json"))
		if err == nil {
			err = json.Unmarshal(raw, r)
		}
		if err == nil && all != nil {
			err = all.join(r)
		}
		if err != nil {
			return nil, fmt.Errorf("-from: %s: %w", dir, err)
		}
		all = cmp.Or(all, r)
	}
	return all, nil
}

// join adds the results of other parts. It refuses a part that both have, since a ratio holds only within a round.
func (r *results) join(o *results) error {
	for _, x := range o.Runs {
		if slices.ContainsFunc(r.Runs, func(y run) bool { return x.Part == y.Part }) {
			return fmt.Errorf("part %s is in an earlier directory too", x.Part)
		}
	}
	if o.Rate != r.Rate || o.Machine.CPU != r.Machine.CPU || o.Machine.Cores != r.Machine.Cores {
		return errors.New("it was measured on another machine or with another -rate")
	}
	for _, s := range o.Systems {
		if i := slices.IndexFunc(r.Systems, named(s.Name)); i < 0 {
			r.Systems = append(r.Systems, s)
		} else if !slices.Equal(r.Systems[i].Settings, s.Settings) {
			return fmt.Errorf("%s has other settings than in an earlier directory", s.Name)
		}
	}
	r.Machine.Busy, r.Options = max(r.Machine.Busy, o.Machine.Busy), r.Options+" "+o.Options
	r.Runs, r.Scale = append(r.Runs, o.Runs...), append(r.Scale, o.Scale...)
	r.Stolen, r.Failures = append(r.Stolen, o.Stolen...), append(r.Failures, o.Failures...)
	r.Distances = append(r.Distances, o.Distances...)
	return nil
}

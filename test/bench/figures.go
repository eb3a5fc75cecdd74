package main

import (
	"math"
	"slices"
	"time"
)

// percentiles are those of one run, in milliseconds.
type percentiles struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50_ms"`
	P90   float64 `json:"p90_ms"`
	P95   float64 `json:"p95_ms"`
	P99   float64 `json:"p99_ms"`
	P999  float64 `json:"p999_ms"`
	Max   float64 `json:"max_ms"`
}

func percentilesOf(d []time.Duration) *percentiles {
	if len(d) == 0 {
		return nil
	}
	slices.Sort(d)
	at := func(q float64) float64 { // the smallest value that is not below this share of them
		return float64(d[max(int(math.Ceil(q*float64(len(d))))-1, 0)]) / float64(time.Millisecond)
	}
	return &percentiles{Count: len(d), P50: at(.5), P90: at(.9), P95: at(.95), P99: at(.99), P999: at(.999), Max: at(1)}
}

// estimate is the median of some rounds, with an interval around it.
type estimate struct {
	Median float64 `json:"median"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
	Rounds int     `json:"rounds"`
}

// estimateOf computes a distribution-free confidence interval for the median: the narrowest pair of ranks, equally far
// from both ends, that contains the true median with at least 95 % probability. With ten rounds these are the second
// lowest and the second highest values. With fewer than six no pair qualifies, and the interval is the full range.
func estimateOf(v []float64) (e estimate) {
	n := len(v)
	if n == 0 {
		return e
	}
	v = slices.Sorted(slices.Values(v))
	e = estimate{Median: (v[(n-1)/2] + v[n/2]) / 2, Low: v[0], High: v[n-1], Rounds: n}
	outside := 0.0 // the probability that the true median lies beyond ranks k and n-1-k
	for k := range n / 2 {
		outside += 2 * binomial(n, k) / math.Pow(2, float64(n))
		if outside > 0.05 {
			break
		}
		e.Low, e.High = v[k], v[n-1-k]
	}
	return e
}

// binomial is the binomial coefficient.
func binomial(n, k int) float64 {
	c := 1.0
	for i := range k {
		c *= float64(n-i) / float64(i+1)
	}
	return c
}

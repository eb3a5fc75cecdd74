package main

import "testing"

func TestPartsHaveTheirOwnRounds(t *testing.T) {
	parts, err := parseParts("latency:7,deliver")
	if err != nil || len(parts) != 2 {
		t.Fatal(parts, err)
	}
	for i, want := range [][2]int{{7, 7}, {10, 5}} {
		b := bench{o: options{rounds: 10}, part: parts[i]}
		if got := [2]int{b.rounds(), b.fewer()}; got != want {
			t.Errorf("%s: got %v, want %v", b.part.name, got, want)
		}
	}
}

func FuzzParts(f *testing.F) {
	for _, list := range []string{"", "deliver:3,idle", "deliver:-1", "deliver:101", "idle,idle:2", "other"} {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		parts, err := parseParts(list)
		if (err == nil) == (len(parts) == 0) {
			t.Fatal(parts, err)
		}
		seen := map[string]bool{}
		for _, p := range parts {
			if seen[p.name] || p.run == nil || p.rounds < 0 || p.rounds > maxRounds {
				t.Fatalf("accepted %+v", p)
			}
			seen[p.name] = true
		}
	})
}

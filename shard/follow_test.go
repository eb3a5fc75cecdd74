package shard_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestMessagesFollowTheNewestVersion(t *testing.T) {
	const (
		a       = "raise; install d target=A follow uncertain_retries=3 backoff=1m;"
		b       = "install d target=B follow uncertain_retries=3 backoff=1m;"
		sweep   = "event d target=1 is=wake;"
		unknown = "submit m; admit m; outcome m is=unknown;"
	)
	// want is the version of m, the one it came from, and whether it is due now.
	for name, test := range map[string]struct{ story, want string }{
		"waiting":           {a + "submit m;" + b + sweep, "2 1 true"},
		"scheduled":         {a + "submit m deliver=1h;" + b + sweep, "2 1 false"},
		"backing off":       {a + "submit m; admit m; outcome m is=retriable;" + b + sweep, "2 1 true"},
		"same target":       {a + "submit m; admit m; outcome m is=retriable; install d target=A follow;" + sweep, "2 1 false"},
		"in flight":         {a + "submit m; admit m;" + b + sweep + "outcome m is=retriable", "2 1 true"},
		"behind its key":    {a + "submit h order=k; submit m order=k; admit h;" + b + sweep + "outcome h is=published", "2 1 true"},
		"rescheduled":       {a + "submit m;" + b + "reschedule m deliver=1h", "2 1 false"},
		"replayed":          {a + "submit m; admit m; outcome m is=permanent;" + b + "control m do=replay", "2 0 true"},
		"twice":             {a + "submit m;" + b + sweep + "install d target=C follow; event d target=2 is=wake", "3 1 true"},
		"uncertain":         {a + unknown + b + sweep, "2 1 true"},
		"only with dedup":   {a + unknown + "install d target=B follow uncertain_retries=3 dedup_window=1h;" + sweep, "1 0 false"},
		"no longer follows": {a + "submit m;" + b + "install d target=C;" + sweep, "1 0 true"},
	} {
		s := story(t, strings.TrimSuffix(test.story, ";"))
		g := newest(t, s, "m").Generation
		if got := fmt.Sprint(g.DestinationVersion, g.RepinnedFrom, g.NextAt <= s.Now); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
		if g.UnknownElsewhere != (name == "uncertain") {
			t.Errorf("%s: unknown elsewhere is %v", name, g.UnknownElsewhere)
		}
	}
}

func TestMessagesFollowAnotherTarget(t *testing.T) {
	const (
		a      = "raise; install d target=A written=1 backoff=1m;"
		b      = "install d target=B written=1;"
		policy = "install d target=A written=1 max_attempts=5;"
		sweep  = "event d target=1 is=wake;"
		dead   = "submit m; admit m; outcome m is=permanent;"
		older  = "raise to=13; install d target=A; submit m; install d target=B; raise;"
	)
	for name, test := range map[string]struct {
		story   string
		version uint64
	}{
		"waiting":                    {a + "submit m;" + b + sweep, 2},
		"in flight":                  {a + "submit m; admit m;" + b + sweep + "outcome m is=retriable", 2},
		"behind its key":             {a + "submit h order=k; submit m order=k; admit h;" + b + "outcome h is=published", 2},
		"replayed":                   {a + dead + b + "control m do=replay", 2},
		"another policy":             {a + "submit m; admit m;" + policy + "outcome m is=retriable", 1},
		"replayed, another policy":   {a + dead + policy + "control m do=replay", 1},
		"back at its target":         {a + "submit m; admit m;" + b + policy + sweep + "outcome m is=retriable", 1},
		"false is written":           {a + "submit m; admit m; install d target=B written=3; outcome m is=retriable", 1},
		"replayed, false is written": {a + dead + "install d target=B written=3; control m do=replay", 1},
		"upgraded":                   {older + "admit m; outcome m is=retriable", 1},
		"upgraded and corrected":     {older + "install d target=C written=1;" + sweep, 3},
	} {
		s := story(t, strings.TrimSuffix(test.story, ";"))
		if got := newest(t, s, "m").Generation.DestinationVersion; got != test.version {
			t.Errorf("%s: version %d, want %d", name, got, test.version)
		}
	}
}

func TestNothingIsSentUnderAnOlderVersion(t *testing.T) {
	s := story(t, "raise; install d target=A follow; submit m; submit x; admit x; outcome x is=permanent; install d target=B follow")
	for line, want := range map[string]string{
		"admit m version=1": "STALE", "control d do=repin version=1": "INVALID_ARGUMENT", "control x do=replay version=1": "INVALID_ARGUMENT",
	} {
		if out, err := s.Clone().Do(line); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %s%v, want %s", line, out, err, want)
		}
	}
	if out, err := story(t, "raise to=8").Do("install d follow"); err != nil || !strings.Contains(out, "needs apply version 9") {
		t.Errorf("at version 8: %s%v", out, err)
	}
}

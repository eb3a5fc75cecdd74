package shard_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

const forEver = -1

// expiryOf lets a year pass without any attempt, and returns the hour of the story at which a message has expired.
func expiryOf(t *testing.T, s *shardtest.Script, name string) (hour int, why record.TerminalReason) {
	t.Helper()
	noError(t, s.Idle(365*24*time.Hour))
	g := newest(t, s, name).Generation
	if !g.State.Terminal() {
		return forEver, 0
	}
	return int(g.TerminalAt.Sub(shardtest.Start) / time.Hour), g.TerminalReason
}

func TestDefaultLifetimeLeavesOutHolds(t *testing.T) {
	const (
		plain    = "raise; install d; submit m; idle for=1h;"
		customer = "raise; install d ns=c; submit m ns=c; idle for=1h;"
		pause    = "control d op=p do=pause;"
		resume   = "control d op=r do=resume;"
		month    = 30 * 24
	)
	for name, test := range map[string]struct {
		story string
		hour  int
	}{
		"no hold":             {plain, 72},
		"lane":                {plain + pause + "idle for=10h;" + resume, 82},
		"namespace":           {plain + "stop ns=default; idle for=10h; go ns=default", 82},
		"cluster":             {plain + "stop; idle for=10h; go", 82},
		"switched off":        {plain + "install d off; idle for=10h; install d", 82},
		"another namespace":   {plain + "stop ns=c; idle for=10h; go ns=c", 72},
		"two holds":           {plain + "stop; idle for=10h; go; idle for=65h; stop; idle for=2h; go", 84},
		"overlapping holds":   {plain + pause + "idle for=2h; stop; idle for=2h; stop ns=default; idle for=2h;" + resume + "go; idle for=2h; go ns=default", 80},
		"before its submit":   {"raise; install d; submit a; stop; stop ns=default;" + pause + "idle for=10h; go; go ns=default;" + resume + "submit m", 82},
		"submitted when held": {"raise; install d; stop; idle for=10h; submit m; idle for=10h; go", 92},
		"beyond the deadline": {plain + pause + "idle for=80h;" + resume, 81 + 72},
		"never resumed":       {plain + pause, forEver},
		"never switched on":   {plain + "install d off", forEver},
		"behind its key":      {"raise; install d; submit a order=k; submit m order=k; stop; idle for=10h; go", 82},

		"written lifetime":       {"raise; install d lifetime=5h; submit m;" + pause, 5},
		"written default":        {fmt.Sprintf("raise; install d written=%d; submit m;", record.WrittenKnown|record.WrittenLifetime) + pause, 72},
		"early expire_at":        {"raise; install d; submit m expire=5h;" + pause, 5},
		"late expire_at":         {"raise; install d; submit m expire=200h;" + pause, 200},
		"lifetime written later": {plain + pause + "install d lifetime=168h follow; event d is=wake", forEver},

		"customer's pause":       {customer + "control d ns=c do=pause actor=portal:c", month},
		"customer switches off":  {customer + "install d ns=c off", month},
		"customer's short pause": {customer + "install d ns=c off; idle for=10h; install d ns=c", 82},
		"operator's pause":       {customer + "control d ns=c do=pause", forEver},
		"suspended customer":     {customer + "stop ns=c", forEver},
		"long cluster pause":     {customer + "stop; idle for=1000h; go", 1001 + 72},
		"off and paused":         {customer + "install d ns=c off; stop; idle for=1000h; go", 1000 + month},

		"at version 13":            {"raise to=13; install d; submit m;" + pause, 72},
		"paused before an upgrade": {"raise to=13; install d; submit m;" + pause + "idle for=70h; raise", forEver},
		"resumed after an upgrade": {"raise to=13; install d; submit m; stop; idle for=70h; raise; idle for=1h; go", 72 + 72},
		"upgraded without a hold":  {"raise to=13; install d; submit m; idle for=70h; raise", 72},
	} {
		if hour, _ := expiryOf(t, story(t, test.story), "m"); hour != test.hour {
			t.Errorf("%s: expires at hour %d, want %d", name, hour, test.hour)
		}
	}
	if _, why := expiryOf(t, story(t, "raise; install d; submit m expire=200h;"+pause), "m"); why != record.ReasonExpireAt {
		t.Errorf("a held message expires for %s", why)
	}
}

// The leader of a cluster that was down finds that both the lifetime and expire_at have passed.
func TestFirstDeadlineIsReasonOfLateExpiry(t *testing.T) {
	const (
		begin = "raise; install d ns=c;"
		off   = "install d ns=c off;"
		on    = "install d ns=c;"
	)
	for text, want := range map[string]record.TerminalReason{
		begin + "submit m ns=c expire=144h;":                             record.ReasonLifetime,
		begin + "submit m ns=c expire=144h;" + off:                       record.ReasonExpireAt,
		begin + "submit m ns=c expire=744h;" + off:                       record.ReasonLifetime,
		begin + "submit m ns=c expire=80h;" + off + "wait for=10h;" + on: record.ReasonExpireAt,
		begin + "submit m ns=c expire=90h;" + off + "wait for=10h;" + on: record.ReasonLifetime,
		"raise to=14; install d ns=c; submit m ns=c expire=144h;" + off:  record.ReasonLifetime,
	} {
		if _, why := expiryOf(t, story(t, text+"wait for=768h"), "m"); why != want {
			t.Errorf("%s: expires for %s, want %s", text, why, want)
		}
	}
}

// A leader may not have moved the stored deadline yet, so every command must give the credit by itself.
func TestCommandsCreditHolds(t *testing.T) {
	const (
		begin = "raise; install d uncertain_retries=3; submit m;"
		hold  = "stop; wait for=80h; go;"
	)
	for name, text := range map[string]string{
		"admission":        begin + hold + "admit m",
		"outcome":          begin + "admit m;" + hold + "outcome m is=retriable; wait for=1m; admit m attempt=2",
		"unknown outcome":  begin + "admit m;" + hold + "outcome m is=unknown; wait for=1m; admit m attempt=2",
		"late evidence":    "raise; install d; submit m; admit m; outcome m is=unknown;" + hold + "evidence m is=retriable; wait for=1m; admit m attempt=2",
		"operator's retry": "raise; install d; submit m; admit m; outcome m is=unknown;" + hold + "control m do=retry attempt=1; admit m attempt=2",
	} {
		if g := newest(t, story(t, text), "m").Generation; g.State == record.StateExpired || g.OpenInFlight != 1 {
			t.Errorf("%s: the message is %s with %d attempts in flight", name, g.State, g.OpenInFlight)
		}
	}
}

func TestDeadlineThatReadersSee(t *testing.T) {
	for text, hour := range map[string]int{
		"install d; submit m; stop":                                      forEver,
		"install d; submit m; stop; wait for=80h":                        forEver,
		"install d; submit m; stop; wait for=80h; go":                    80 + 72,
		"install d; submit m expire=200h; stop":                          200,
		"install d lifetime=5h; submit m; stop":                          5,
		"install d; submit m; wait for=73h; stop":                        72,
		"install d ns=c; submit m ns=c; install d ns=c off; wait for=1h": 30 * 24,
	} {
		s := story(t, "raise;"+text)
		deadline, err := query.Deadline(s.State, newest(t, s, "m").Generation, s.Now)
		noError(t, err)
		got := int(deadline.Sub(shardtest.Start) / time.Hour)
		if deadline == policy.MaxTime {
			got = forEver
		}
		if got != hour {
			t.Errorf("%s: the deadline is at hour %d, want %d", text, got, hour)
		}
	}
}

func TestHoldDoesNotAgeRetries(t *testing.T) {
	waitAfter := func(hold string) time.Duration {
		s := story(t, "raise")
		d := shardtest.Destination("d")
		d.Retry = policy.StandardRetry()
		_, _, err := s.Apply(&command.InstallDestination{Destination: d})
		noError(t, err)
		const refused = " is=lane rule=HTTP_X class=HTTP_404 status=404;"
		play(t, s, "submit m; admit m; outcome m"+refused+hold+"wait for=1m; admit m attempt=2; outcome m attempt=2"+refused)
		return newest(t, s, "m").Generation.NextAt.Sub(s.Now)
	}
	unheld, held, late := waitAfter(""), waitAfter("stop; wait for=30h; go;"), waitAfter("wait for=30h;")
	if held != unheld || late < time.Hour {
		t.Errorf("the next retry waits %s after a hold, %s without one, and %s after a delay", held, unheld, late)
	}
}

func TestRestoredShardIsHeldUntilItsLeaderActs(t *testing.T) {
	for _, version := range []string{"raise", "raise to=13"} {
		s := story(t, version+"; install d; submit m; submit n; wait for=2000h")
		s.Shard, _ = restored(t, s.Shard, shardtest.Incarnation, 99, s.Index)
		play(t, s, "raise; wait for=100h; admit m")
		if hour, _ := expiryOf(t, s, "n"); hour != 2100+72 {
			t.Errorf("%s: a message expires at hour %d, want a lifetime after the resume", version, hour)
		}
	}
}

func TestClockResetKeepsTheCountOfHolds(t *testing.T) {
	s := story(t, "raise; install d; submit m; stop ns=default; idle for=10000h")
	s.Now = shardtest.Start.Add(time.Hour)
	for _, c := range []*command.ResetClock{{Order: 1, To: s.Now}, {}} {
		_, _, err := s.Apply(c)
		noError(t, err)
	}
	if left := newest(t, s, "m").Generation.Deadline.Sub(s.Now); left > 72*time.Hour {
		t.Errorf("the hold on the false clock has left a lifetime of %s", left)
	}
	play(t, s, "idle for=500h; go ns=default; admit m")
}

// The holds overlap at random. A message must have had 72 hours without any hold before it expires, and may have up to
// 72 more for each hold in which its deadline has passed.
func TestRandomHolds(t *testing.T) {
	switches := [][2]string{
		{"stop", "go"}, {"stop ns=default", "go ns=default"}, {"install d off", "install d"},
		{"control d do=pause op=%d", "control d do=resume op=%d"},
	}
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := story(t, "raise; install d; submit m")
		var on [4]bool
		free, allowed := 0, 72
		for hour := range 2000 {
			if i := random.IntN(60); i < len(on) && !on[i] || i < 5*len(on) && on[i%len(on)] {
				i %= len(on)
				line := switches[i][map[bool]int{true: 1}[on[i]]]
				if i == 3 {
					line = fmt.Sprintf(line, hour)
				}
				play(t, s, line)
				on[i] = !on[i]
			}
			before := newest(t, s, "m").Generation.Deadline
			noError(t, s.Idle(time.Hour))
			g, held := newest(t, s, "m").Generation, on != [4]bool{}
			if !held {
				free++
			} else if g.Deadline != before {
				allowed = free + 72
			}
			if expired := g.State.Terminal(); expired != (free == allowed) {
				t.Fatalf("seed %d: the message is %s after %d of %d hours without a hold", seed, g.State, free, allowed)
			} else if expired {
				break
			}
		}
	}
}

func TestPausesTouchNoMessage(t *testing.T) {
	changed := func(messages int) (n int) {
		s := story(t, "raise; install d")
		for range messages {
			_, _, err := s.Apply(s.Submit("d", "x"))
			noError(t, err)
		}
		before := s.State.Clone()
		play(t, s, "stop; stop ns=default; control d op=p do=pause; install d off; wait for=80h;"+
			"go; go ns=default; control d op=r do=resume; install d")
		noError(t, s.State.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
			if was, _, err := before.Get(k); err != nil || string(was) != string(v) {
				n++
			}
			return true, nil
		}))
		return n
	}
	if few, many := changed(1), changed(100); few != many {
		t.Errorf("holds change %d records with one message, and %d with 100", few, many)
	}
}

func TestDeadLettersWaitForAnOperator(t *testing.T) {
	const (
		dies    = "admit m; outcome m is=permanent;"
		dead    = "raise; install d; submit m;" + dies
		later   = "idle for=2000h;"
		trim    = "trim d state=DEAD_LETTERED older=720h;"
		expired = later + "trim d state=EXPIRED older=720h;"
		replay  = "control m do=replay;"
		sent    = "admit m gen=2; outcome m gen=2 is=published;"
		exports = "raise; install x; install d export=x; submit m;" + dies
	)
	written := fmt.Sprintf("written=%d", record.WrittenKnown|record.WrittenDeadLetterRetention)
	for name, test := range map[string]struct {
		story string
		kept  bool
	}{
		"by default":          {dead + later + trim, true},
		"from before 14":      {"raise to=13; install d; submit m;" + dies + "raise;" + later + trim, true},
		"at version 13":       {"raise to=13; install d; submit m;" + dies + later + trim, false},
		"written":             {dead + "install d dead_letter_retention=1h;" + later + trim, false},
		"written default":     {dead + "install d " + written + ";" + later + trim, false},
		"written later":       {dead + later + trim + "install d dead_letter_retention=1h;" + trim, false},
		"a customer's":        {"raise; install d ns=c; submit m ns=c;" + dies + later + "trim d ns=c state=DEAD_LETTERED", false},
		"a test event":        {"raise; install d; submit m attr_name=test-event attr=true;" + dies + later + trim, false},
		"deleted":             {dead + "install d deleted;" + later + trim, false},
		"exported":            {exports + "export m; exported m is=published;" + later + trim, false},
		"exported late":       {exports + later + trim + "export m; exported m is=published;" + trim, false},
		"export abandoned":    {exports + "control m do=abandon;" + later + trim, true},
		"replay pending":      {dead + later + replay + trim, true},
		"replay just sent":    {dead + later + replay + sent + trim, true},
		"replayed a week ago": {dead + later + trim + replay + sent + "wait for=200h;" + trim, false},
		"replay cancelled":    {dead + later + replay + trim + "cancel m;" + later + trim, true},
		"default lifetime":    {"raise; install d; submit m;" + expired, true},
		"written lifetime":    {"raise; install d lifetime=1h; submit m;" + expired, false},
		"expire_at":           {"raise; install d; submit m expire=1h;" + expired, false},
	} {
		s := story(t, test.story)
		_, kept, err := query.GetLedger(s.State, record.Ref{ID: s.ID("m"), Generation: 1})
		noError(t, err)
		if kept != test.kept {
			t.Errorf("%s: kept is %t", name, kept)
		}
	}
}

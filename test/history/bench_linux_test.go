package history

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testcheck"
)

var (
	messages  = flag.Int("messages", 100_000, "how many messages the cluster keeps")
	keepIn    = flag.String("dir", "", "where the data is kept between runs; default: bin/history")
	release   = flag.String("release", "", "the binary of the newest release; required")
	ofRelease = flag.Bool("of-release", false, "measure the release instead of this checkout")
	ofMonth   = flag.Bool("month", false, "keep a month of events of 2,000 customers, whose number is -messages")
	away      = flag.Duration("away", 5*time.Minute, "how long the node of the step absence is down")
)

const (
	mib         = 1 << 20
	memoryLimit = 512 * mib
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *release != "" {
		programs.Prepare(programs.Node)
	}
	m.Run()
}

// BenchmarkHistory runs each step once, so it needs -benchtime 1x.
func BenchmarkHistory(b *testing.B) {
	if *release == "" {
		b.Skip("run make bench-history in a clone with the history of the releases")
	}
	if *messages < 1000 {
		b.Fatalf("-messages is %d; it must be at least 1000", *messages)
	}
	if *keepIn == "" {
		*keepIn = filepath.Join(programs.Root(b), "bin/history")
	}
	removeBackup(b)
	defer removeBackup(b)
	for _, s := range steps {
		b.Run(s.name, s.run)
	}
}

var must = testcheck.NoError

// progress prints at once, where a benchmark's log would wait for the end of a step.
func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

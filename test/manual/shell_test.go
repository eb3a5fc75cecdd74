package manual

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/peertest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testwait"
)

// shell runs the examples of one page as a reader would: in order, in one bash, in an empty directory. It changes only
// their addresses. The processes that the examples start keep running until the test ends.
type shell struct {
	t         *testing.T
	dir       string            // where the examples run
	outputs   string            // has a file for the standard output of each example, and one for standard error
	path      []string          // the directories of PATH
	addresses map[string]string // the free address that stands for each port of the page
}

// The prologue keeps the pipes to the test away from the examples. The epilogue reports success, and keeps the shell
// alive until the test closes its input. That also happens if the test's process dies, so no node is left behind.
const (
	prologue = `exec 3>&1 4<&0 < /dev/null 2> "$1/stderr"
trap 'kill -9 $(jobs -p) 2> /dev/null || true; wait' EXIT
`
	epilogue = "echo done >&3\nread -r _ <&4 || true\n"
)

var (
	localAddress = regexp.MustCompile(`(?:localhost|127\.0\.0\.1):(7[45]\d\d|` + postgresPort + `)\b`)
	// initPorts stands for three ports in a row, which a test cannot reserve.
	initPorts = regexp.MustCompile(`--port (75\d)0\b`)
	// explicitDefaults names the default addresses, so that they are replaced like the others.
	explicitDefaults = strings.NewReplacer(
		"sealane sink", "sealane sink --listen 127.0.0.1:7460",
		"sealane dev", "sealane dev --grpc-addr 127.0.0.1:7450 --http-addr 127.0.0.1:7451",
	)
)

func newShell(t *testing.T) *shell {
	// The binary may have another name where SEALANE_TEST_BINARY chooses it.
	bin := t.TempDir()
	check(t, os.Symlink(programs.Sealane(t), filepath.Join(bin, "sealane")))
	return &shell{
		t:         t,
		dir:       t.TempDir(),
		outputs:   t.TempDir(),
		path:      []string{bin, os.Getenv("PATH"), filepath.Dir(programs.Find(t, "curl"))},
		addresses: map[string]string{},
	}
}

// run runs examples, compares their output with the page where that shows one, and returns the output of each.
func (s *shell) run(examples []doctest.Example) []string {
	script := s.script(examples)
	if address, ok := s.addresses[postgresPort]; ok {
		s.path = append([]string{startPostgres(s.t, address)}, s.path...)
	}
	if strings.Contains(script, javaExamples) {
		s.provideExamples()
		script = s.compileJava(script)
	}
	if strings.Contains(script, "grpcurl") {
		s.provideGRPCTools()
	}
	succeeded := s.execute(script)

	var outputs []string
	for i := range examples {
		out, err := os.ReadFile(filepath.Join(s.outputs, strconv.Itoa(i)))
		if err != nil {
			break // the shell ended before this example
		}
		outputs = append(outputs, string(out))
	}
	if !succeeded {
		s.fail(examples, outputs)
	}
	for i, e := range examples {
		if e.Output != "" && !e.Matches(outputs[i]) {
			s.t.Errorf("%s\nprinted:\n%s\nthe page shows:\n%s", e.Code, outputs[i], e.Output)
		}
	}
	return outputs
}

func (s *shell) script(examples []doctest.Example) string {
	script := s.localize(prologue)
	for i, e := range examples {
		code := s.localize(e.Code)
		if e.Language == "go" {
			code = s.compile(code)
		}
		script += fmt.Sprintf("exec > '%s/%d'\n%s\n", s.outputs, i, code)
	}
	return script + epilogue
}

// localize replaces each port of a text, always by the same free address.
func (s *shell) localize(text string) string {
	text = initPorts.ReplaceAllString(text,
		"--set grpc-addr=127.0.0.1:${1}0 --set http-addr=127.0.0.1:${1}1 --set peer-addr=127.0.0.1:${1}2")
	return localAddress.ReplaceAllStringFunc(explicitDefaults.Replace(text), func(address string) string {
		_, port, _ := strings.Cut(address, ":")
		if s.addresses[port] == "" {
			free, err := peertest.FreeAddress()
			check(s.t, err)
			s.addresses[port] = free
		}
		return s.addresses[port]
	})
}

// compile builds a Go example against this module, and returns the command that runs it.
func (s *shell) compile(source string) string {
	program := filepath.Join(s.t.TempDir(), "example")
	file, build := program+".go", []string{"build"}
	if strings.Contains(source, "\nfunc Test") {
		file, build = program+"_test.go", []string{"test", "-c"}
	}
	check(s.t, os.WriteFile(file, []byte(source), 0o600))
	outputOf(s.t, "go", append(build, "-ldflags=-s -w", "-o", program, file)...)
	return "'" + program + "'"
}

// execute starts the shell, and reports whether it has reached the end of the script.
func (s *shell) execute(script string) bool {
	// The test's own context ends before its clean-ups, which would kill the shell before it has waited for its nodes.
	ctx, cancel := context.WithTimeout(context.Background(), 2*testwait.Limit)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-euc", script, "bash", s.outputs)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + strings.Join(s.path, ":"), "XDG_CONFIG_HOME=" + s.outputs,
		"JAVA_TOOL_OPTIONS=" + programs.QuickJava}
	if !strings.Contains(script, "sealane init") { // which saves the address in a context
		cmd.Env = append(cmd.Env, "SEALANE_ADDR="+s.localize("127.0.0.1:7450"))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	stdin, err := cmd.StdinPipe()
	check(s.t, err)
	stdout, err := cmd.StdoutPipe()
	check(s.t, err)
	check(s.t, cmd.Start())
	s.t.Cleanup(func() {
		_ = stdin.Close()
		_ = cmd.Wait() // run has reported a failure already
		for name, text := range s.logs() {
			if err := bug.CheckLog(text); err != nil {
				s.t.Errorf("%s: %v", name, err)
			}
		}
	})
	return bufio.NewScanner(stdout).Scan()
}

// logs returns the logs that the examples wrote, by their files' names.
func (s *shell) logs() map[string]string {
	names, err := filepath.Glob(filepath.Join(s.dir, "*.log"))
	check(s.t, err)
	logs := map[string]string{}
	for _, name := range append(names, filepath.Join(s.outputs, "stderr")) {
		text, err := os.ReadFile(name)
		check(s.t, err)
		logs[filepath.Base(name)] = string(text)
	}
	return logs
}

// fail ends the test with the example that failed or hung, and the logs that the examples wrote.
func (s *shell) fail(examples []doctest.Example, outputs []string) {
	for name, text := range s.logs() {
		s.t.Logf("the end of %s:\n%s", name, text[max(0, len(text)-2000):])
	}
	last := len(outputs) - 1
	if last < 0 {
		s.t.Fatal("the shell ended before the first example")
	}
	s.t.Fatalf("this example failed or did not end:\n%s\nit printed:\n%s", examples[last].Code, outputs[last])
}

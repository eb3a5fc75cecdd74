package sdk

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/sdks"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// python prepares the interpreter in a copy of the directory python, with the installed wheel.
func (c *cluster) python(t testing.TB, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), c.site.Python, args...)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "PYTHONPATH=" + filepath.Join(c.site.Dir, "python")}
	check(t, os.CopyFS(cmd.Dir, os.DirFS("python")))
	return cmd
}

// pythonOnly runs the tests of what only Python has, and the examples of its page.
func (c *cluster) pythonOnly(t *testing.T) {
	pytest := func(t *testing.T, cmd *exec.Cmd) {
		cmd.Env = append(cmd.Env, "SEALANE_TEST_BINARY="+programs.Sealane(t))
		cmd.Env = append(cmd.Env, "API_DIRECTORY="+filepath.Join(programs.Root(t), "api"))
		realnode.Run(t, cmd)
	}
	files := []string{
		"test_workers.py", "test_forks.py", "test_calls.py", "test_connections.py", "test_testing.py", "test_stubs.py",
	}
	for _, file := range files {
		t.Run("pytest/"+file, func(t *testing.T) {
			t.Parallel()
			pytest(t, c.python(t, "-m", "pytest", "--quiet", "--basetemp", t.TempDir(), file))
		})
	}
}

// auditForks has programs publish from processes that they fork after their first call, directly and behind nginx.
func (c *cluster) auditForks(t *testing.T) {
	var payloads []string
	for i := range testscale.Pick(100, 5000) {
		word := "ok"
		if i%10 == 0 {
			word = "bad"
		}
		payloads = append(payloads, fmt.Sprint(word, " ", i))
	}
	proxied, _ := startNginx(t, c.direct)
	for program, run := range map[string]func(*scenario, []string, []string) []event{"gunicorn": runGunicorn, "pool": runPool} {
		for route, nodes := range map[string]command{"direct": c.direct, "nginx": proxied} {
			t.Run(program+"/"+route, func(t *testing.T) {
				t.Parallel()
				s := c.newScenario(t, language{name: route}, program)
				s.stream(`{"partitions": 4}`)
				answers := run(s, []string{"URLS=" + strings.Join(nodes.URLs, ","), "STREAM=" + s.name}, payloads)
				equal(t, "answers", len(answers), len(payloads))
				equal(t, "accepted", s.auditAnswers(answers), len(payloads)*9/10)
				processes := map[string]bool{}
				for _, e := range answers {
					processes[e.Key] = true
				}
				equal(t, "several processes have published", len(processes) > 1, true)
			})
		}
	}
}

func runPool(s *scenario, env, payloads []string) (answers []event) {
	cmd := s.python(s.t, append([]string{"pool.py"}, payloads...)...)
	cmd.Env = append(cmd.Env, env...)
	check(s.t, json.Unmarshal([]byte(realnode.Run(s.t, cmd)), &answers))
	return answers
}

func runGunicorn(s *scenario, env, payloads []string) []event {
	const workers, callers = 4, 8
	address := realnode.FreeAddress(s.t)
	cmd := s.python(s.t, "-m", "gunicorn", "--preload", fmt.Sprint("--workers=", workers), "--bind", address,
		"--no-control-socket", "flask_app:app")
	cmd.Env = append(cmd.Env, env...)
	server := realnode.Background(s.t, cmd)
	testwait.Until(s.t, "gunicorn's workers", func() bool {
		if !server.Running() {
			s.t.Fatal(server.Why())
		}
		return strings.Count(server.Output(), "Booting worker") >= workers
	})
	answers := make([]event, len(payloads))
	var group sync.WaitGroup
	for first := range callers {
		group.Go(func() {
			for i := first; i < len(payloads); i += callers {
				if err := post("http://"+address, payloads[i], &answers[i]); err != nil {
					s.t.Errorf("%s: %v", payloads[i], err)
				}
			}
		})
	}
	group.Wait()
	check(s.t, server.Terminate(s.t.Context()))
	return answers
}

func post(url, payload string, answer *event) error {
	resp, err := http.Post(url, "text/plain", strings.NewReader(payload))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(answer)
}

// TestPipUpgrades installs the client from git, and again after one more commit.
func TestPipUpgrades(t *testing.T) {
	testscale.OnlyFull(t, "pip builds the package twice")
	sdks.NewSite(t).Shell(t, `git init --quiet repository
		mkdir repository/sdk
		cp -R "$1/sdk/python" repository/sdk
		sed -i.old -E 's/"[0-9].*"/"1.0.0-dev"/' repository/sdk/python/src/sealane/_version.py
		"$PYTHON" -m venv --system-site-packages --without-pip venv
		for n in 1 2; do
			echo "commit = $n" >>repository/sdk/python/src/sealane/__init__.py
			git -C repository add .
			git -C repository -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit --quiet -m test
			venv/bin/python -m pip install -U --no-index --no-deps --no-build-isolation \
				"git+file://$PWD/repository#subdirectory=sdk/python"
			test "$(venv/bin/python -c 'import sealane; print(sealane.commit, sealane.__version__)')" = "$n 1.0.0-dev.$n"
		done`, programs.Root(t))
}

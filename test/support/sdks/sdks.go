// Package sdks builds the packages of the Python and TypeScript clients and installs them outside the checkout, so that
// tests run what users get.
package sdks

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testfile"
)

// root is the checkout, as a package directly under test/ sees it.
const root = "../.."

// Site is a directory whose programs can import sealane.
type Site struct{ Dir, Python, Node string }

// NewSite returns an empty site. The test is skipped without the tools of `make sdk-tools`.
func NewSite(t testing.TB) *Site {
	programs.Find(t, "npm")
	s := &Site{Dir: t.TempDir(), Python: programs.Find(t, "sdk-python"), Node: programs.Find(t, "node")}
	testfile.Write(t, filepath.Join(s.Dir, "package.json"), "{}")
	return s
}

// Install returns a site with the wheel, the npm tarball, and the libraries with which the client is tested.
func Install(t testing.TB) *Site {
	s := NewSite(t)
	checkout, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	// The cache of test results knows only the files that this process looks at.
	for _, language := range []string{"python", "typescript"} {
		_ = filepath.WalkDir(filepath.Join(root, "sdk", language, "src"), func(path string, _ fs.DirEntry, _ error) error {
			_, err := os.Stat(path)
			return err
		})
	}
	if _, err := os.Stat(filepath.Join(root, "sdk/typescript/build.mjs")); err != nil {
		t.Fatal(err)
	}
	s.Shell(t, `"$1/deploy/dist-sdk" .
		"$PYTHON" -m pip install --quiet --no-index --no-deps --target python sealane-*.whl
		npm install --offline --no-audit --no-fund ./sealane-*.tgz
		ln -s "$1"/sdk/typescript/node_modules/{pg,knex,postgres,pino,@opentelemetry} node_modules`, checkout)
	return s
}

// Shell runs a script in the site.
func (s *Site) Shell(t testing.TB, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir, cmd.Env = s.Dir, append(os.Environ(), "PYTHON="+s.Python)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// Add copies a program into the site, and returns its name there.
func (s *Site) Add(t testing.TB, path string) string {
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return s.AddSource(t, filepath.Ext(path), string(source))
}

// AddSource does the same for the text of a program, whose extension is .py or .mjs.
func (s *Site) AddSource(t testing.TB, extension, source string) string {
	file, err := os.CreateTemp(s.Dir, "program*"+extension)
	if err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	testfile.Write(t, file.Name(), source)
	return filepath.Base(file.Name())
}

// Command prepares a program of the site. It is killed when the test ends.
func (s *Site) Command(t testing.TB, program string, args ...string) *exec.Cmd {
	interpreter := s.Node
	if filepath.Ext(program) == ".py" {
		interpreter = s.Python
	}
	cmd := exec.CommandContext(t.Context(), interpreter, append([]string{program}, args...)...)
	cmd.Dir, cmd.Env = s.Dir, []string{"PATH=" + os.Getenv("PATH"), "PYTHONPATH=python", "PYTHONUNBUFFERED=1"}
	return cmd
}

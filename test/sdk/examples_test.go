package sdk

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/sdks"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

var extensions = map[string]string{"python": ".py", "ts": ".mjs"}

var readmes = map[string]string{"python": "sdk/python/README.md", "ts": "sdk/typescript/README.md"}

func (c *cluster) examples(t *testing.T, secured command) {
	for language, readme := range readmes {
		t.Run("guides/"+language, func(t *testing.T) {
			t.Parallel()
			runPages(t, c.site, language, readme)
			runPages(t, c.site, language, "docs/guides/sending.md", "docs/guides/workers.md", "docs/reference/clients.md")
		})
	}
	for language := range extensions {
		t.Run("testing-guide/"+language, func(t *testing.T) {
			t.Parallel()
			runTestingGuide(t, c.site, language)
		})
	}
	for _, program := range []string{"misuse.py", "misuse.mjs"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			realnode.Run(t, c.site.Command(t, c.site.Add(t, "drivers/"+program), c.direct.URLs[0], program, secured.URLs[0], secured.CA))
		})
	}
	for _, program := range []string{"main.go", "customers.py", "customers.mjs"} {
		t.Run("customers/"+program, func(t *testing.T) {
			t.Parallel()
			c.runCustomers(t, program)
		})
	}
}

// runPages runs the examples of one language on a new node. Each must print what its page shows.
func runPages(t *testing.T, site *sdks.Site, language string, pages ...string) {
	_, rest := startDev(t)
	for _, definition := range []string{
		`streams/orders {}`, `subscriptions/workers {"stream": "orders"}`,
		`streams/invoices {}`, `destinations/billing {"stream": {"name": "invoices"}}`,
	} {
		path, body, _ := strings.Cut(definition, " ")
		realnode.HTTP(t, http.MethodPut, "http://"+rest+"/v1/"+path, body)
	}
	for _, page := range pages {
		examples := doctest.ExamplesIn(string(must(os.ReadFile("../../"+page))), language)
		if len(examples) == 0 {
			t.Errorf("%s has no example in %s", page, language)
		}
		for _, e := range examples {
			if lines := strings.Count(e.Code, "\n"); page == readmes[language] && lines > 10 {
				t.Errorf("%s has an example of %d lines, want at most 10", page, lines)
			}
			program := site.AddSource(t, extensions[language], strings.ReplaceAll(e.Code, "127.0.0.1:7451", rest))
			if out := runExample(t, site.Command(t, program), strings.Contains(e.Code, ".consume(")); !e.Matches(out) {
				t.Errorf("%s\nprinted:\n%s\n%s shows:\n%s", e.Code, out, page, e.Output)
			}
		}
	}
}

// runTestingGuide runs the guide's two tests in one language. They start their own node.
func runTestingGuide(t *testing.T, site *sdks.Site, language string) {
	examples := doctest.ExamplesIn(string(must(os.ReadFile("../../docs/guides/testing.md"))), language)
	equal(t, "examples", len(examples), 1)
	cmd, want := site.Command(t, site.AddSource(t, extensions[language], examples[0].Code)), "pass 2"
	if language == "python" {
		cmd.Args, want = slices.Insert(cmd.Args, 1, "-m", "pytest", "-p", "no:cacheprovider"), "2 passed"
	}
	cmd.Env = append(cmd.Env, "SEALANE_TEST_BINARY="+programs.Sealane(t))
	contains(t, "the output", realnode.Run(t, cmd), want)
}

// runExample returns the output of a program. A worker gets SIGTERM once it has printed something, and must end cleanly.
func runExample(t *testing.T, cmd *exec.Cmd, worker bool) string {
	var errs strings.Builder
	cmd.Stderr = &errs
	stdout := must(cmd.StdoutPipe())
	check(t, cmd.Start())
	first := make([]byte, 1)
	n, _ := stdout.Read(first) // Wait reports why there was nothing
	if worker && n > 0 {
		check(t, cmd.Process.Signal(syscall.SIGTERM))
	}
	out := string(first[:n]) + string(must(io.ReadAll(stdout)))
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd.Args, err, out, &errs)
	}
	return out
}

func (c *cluster) runCustomers(t *testing.T, program string) {
	receiver := testreceiver.Start(t, nil)
	path, name := "../../examples/customers/"+program, "acme"+filepath.Ext(program)
	var cmd *exec.Cmd
	if program == "main.go" {
		built := programs.Built(t, "examples/customers")
		cmd = exec.CommandContext(t.Context(), built, strings.Join(c.direct.Addrs, ","), name, receiver.URL)
	} else {
		cmd = c.site.Command(t, c.site.Add(t, path), strings.Join(c.direct.URLs, ","), name, receiver.URL)
	}
	out := realnode.Run(t, cmd)
	want := doctest.Example{Output: "secret: whsec_…\nevt_… was delivered to billing\nrecover: COMPLETED\nportal: http…#…"}
	if !want.Matches(out) {
		t.Fatalf("printed:\n%s\nwant:\n%s", out, want.Output)
	}
	got := receiver.Await(t, 1, testreceiver.Any)[0]
	equal(t, "the webhook ID", got.Header.Get("Webhook-Id"), strings.Fields(out)[2])
	equal(t, "the content type", got.Header.Get("Content-Type"), "application/json")
	equal(t, "the body", string(got.Body), `{"invoice":17}`)
}

// npm installs the root of a repository, so that has a manifest of its own.
func TestManifestsAgree(t *testing.T) {
	var root, sdk struct {
		Name, Version   string
		DevDependencies map[string]string
	}
	check(t, json.Unmarshal(must(os.ReadFile("../../package.json")), &root))
	check(t, json.Unmarshal(must(os.ReadFile("../../sdk/typescript/package.json")), &sdk))
	equal(t, "the package", root.Name+root.Version, sdk.Name+sdk.Version)
	for name, version := range root.DevDependencies {
		equal(t, name, version, sdk.DevDependencies[name])
	}
}

// TestInstallFromGit installs what is committed, and runs the programs of the READMEs.
func TestInstallFromGit(t *testing.T) {
	testscale.OnlyFull(t, "npm fetches the compiler")
	site := sdks.NewSite(t)
	site.Shell(t, `git clone --quiet "$1" repository
		REPOSITORY=file://$PWD/repository
		"$PYTHON" -m pip install --no-index --no-deps --no-build-isolation --target python "git+$REPOSITORY#subdirectory=sdk/python"
		npm install --no-audit --no-fund "git+$REPOSITORY"
		rm -rf repository`, must(filepath.Abs("../..")))
	for language, readme := range readmes {
		runPages(t, site, language, readme)
	}
}

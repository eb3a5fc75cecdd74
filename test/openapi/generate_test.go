package openapi

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
)

const generator = "openapi-generator-7.27.0"

// generate returns the directory of a client from openapi-generator. build completes a new client in its directory. The
// result is kept under bin, and is used again while the document, the generator and the options stay the same.
func generate(t *testing.T, build func(dir string), options ...string) string {
	key := sha256.Sum256(fmt.Append(nil, generator, options, readFile(t, document(t))))
	dir := filepath.Join(programs.Root(t), "bin/test/generated", fmt.Sprintf("%x", key[:8]))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	// Renaming keeps a failed run from leaving half a client.
	work := dir + ".new"
	check(t, os.RemoveAll(work))
	args := []string{"org.openapitools.codegen.OpenAPIGenerator", "generate", "-i", document(t), "-o", work}
	realnode.Run(t, command(t, generator, append(args, options...)...))
	build(work)
	check(t, os.Rename(work, dir))
	return dir
}

func command(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), programs.Find(t, program), args...)
	cmd.Env = append(realnode.Environment(), "JAVA_TOOL_OPTIONS="+programs.QuickJava)
	return cmd
}

// javaProgram returns the command that runs testdata/Job.java with a generated client.
func javaProgram(t *testing.T) *exec.Cmd {
	libraries := programs.Files(t, "java-libraries") + "/*"
	client := generate(t, func(dir string) {
		sources := []string{"-cp", libraries, "-d", dir + "/classes"}
		check(t, filepath.WalkDir(dir+"/src/main", func(path string, _ os.DirEntry, err error) error {
			if filepath.Ext(path) == ".java" {
				sources = append(sources, path)
			}
			return err
		}))
		realnode.Run(t, command(t, "javac", sources...))
	}, "-g", "java", "--library", "native", "-p", "useJakartaEe=true")

	classes := t.TempDir()
	classPath := libraries + ":" + client + "/classes:" + classes
	realnode.Run(t, command(t, "javac", "-Xlint:all", "-Werror", "-cp", classPath, "-d", classes, "testdata/Job.java"))
	return command(t, "java", "-cp", classPath, "Job")
}

// phpProgram returns the command that runs testdata/job.php with a generated client.
func phpProgram(t *testing.T) *exec.Cmd {
	cmd := command(t, "php-guzzle", "testdata/job.php")
	client := generate(t, func(string) {}, "-g", "php")
	cmd.Env = append(cmd.Env, "CLIENT="+client)
	// The program is one script, which both declares functions and runs.
	realnode.Run(t, command(t, "phpcs", "--standard=PSR12", "--exclude=PSR1.Files.SideEffects", "testdata/job.php"))
	return cmd
}

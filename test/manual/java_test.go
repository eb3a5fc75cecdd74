package manual

import (
	"encoding/xml"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
)

const javaExamples = "examples/java"

// provideExamples prepares what the guide for other languages asks of its reader: the directory examples, the libraries
// of its pom.xml in lib, and a python3 that has standardwebhooks.
func (s *shell) provideExamples() {
	t := s.t
	check(t, os.Symlink(filepath.Join(programs.Root(t), "examples"), filepath.Join(s.dir, "examples")))

	libraries := programs.Files(t, "java-libraries")
	check(t, os.Symlink(libraries, filepath.Join(s.dir, "lib")))
	var pom struct {
		Dependencies []struct {
			Artifact string `xml:"artifactId"`
			Version  string `xml:"version"`
		} `xml:"dependencies>dependency"`
	}
	check(t, xml.Unmarshal([]byte(read(t, javaExamples+"/pom.xml")), &pom))
	for _, d := range pom.Dependencies {
		if _, err := os.Stat(filepath.Join(libraries, d.Artifact+"-"+d.Version+".jar")); err != nil {
			t.Fatalf("pom.xml and test/support/programs/install name different libraries: %v", err)
		}
	}

	python := filepath.Join(programs.Files(t, "standardwebhooks-1.4.2"), "bin")
	s.path = append([]string{python}, s.path...)
}

// compileJava runs the lines of a script that compile Java, so that the script's deadline includes no build. It returns
// the script without the compiler's line.
func (s *shell) compileJava(script string) string {
	steps := regexp.MustCompile(`(?m)^(export CLASSPATH=|mkdir -p classes|javac ).*`).FindAllString(script, -1)
	enter := `cd "$0"; export JAVA_TOOL_OPTIONS=$1` + "\n"
	outputOf(s.t, "bash", "-euc", enter+strings.Join(steps, "\n"), s.dir, programs.QuickJava)
	return regexp.MustCompile(`(?m)^javac .*`).ReplaceAllString(script, "")
}

// isJavaExcerpt reports whether a block of a page stands in one of the Java examples, apart from its indentation.
func isJavaExcerpt(t *testing.T, block string) bool {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	files, err := fs.Glob(repository(t), javaExamples+"/*.java")
	check(t, err)
	for _, file := range files {
		if strings.Contains(words(read(t, file)), words(block)) {
			return true
		}
	}
	return false
}

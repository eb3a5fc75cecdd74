package openapi

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
)

const typesProgram = `import type { components, paths } from "./sealane";
type Patch<Path extends "/v1/destinations/{name}" | "/v1/namespaces/{name}"> =
  paths[Path]["patch"]["requestBody"]["content"]["application/json"];
// @ts-expect-error A response never has null.
const description: components["schemas"]["DestinationOutput"]["description"] = null;
const reason = (detail: NonNullable<components["schemas"]["Status"]["details"]>[number]): string =>
  detail["@type"] === "type.googleapis.com/google.rpc.ErrorInfo" ? detail.reason : "";
`

func TestPatchExamplesCompile(t *testing.T) {
	testscale.OnlyFull(t, "it needs openapi-typescript")
	const tool = "openapi-typescript-7.13.0"
	dir := t.TempDir()
	realnode.Run(t, command(t, tool, document(t), "-o", filepath.Join(dir, "sealane.d.ts")))

	source := typesProgram
	objectWithNull := regexp.MustCompile(`\{".*\bnull\b.*\}`)
	for page, path := range map[string]string{
		"docs/reference/endpoints.md":  "/v1/destinations/{name}",
		"docs/reference/namespaces.md": "/v1/namespaces/{name}",
	} {
		examples := objectWithNull.FindAllString(readFile(t, filepath.Join(programs.Root(t), page)), -1)
		if len(examples) == 0 {
			t.Errorf("%s has no example with null", page)
		}
		for _, example := range examples {
			source += fmt.Sprintf("(%s) satisfies Patch<%q>;\n", example, path)
		}
	}
	check(t, os.WriteFile(filepath.Join(dir, "patches.ts"), []byte(source), 0o600))
	compile := command(t, filepath.Join(programs.Files(t, tool), "node_modules/.bin/tsc"),
		"--strict", "--noEmit", "--lib", "es2022", "patches.ts")
	compile.Dir = dir
	realnode.Run(t, compile)
}

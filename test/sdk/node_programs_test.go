package sdk

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/sdks"
	"github.com/sealane/sealane/test/support/testscale"
)

// nodePrograms runs programs that use the TypeScript client as users do.
func (c *cluster) nodePrograms(t *testing.T) {
	t.Run("features", func(t *testing.T) {
		t.Parallel()
		cmd := c.site.Command(t, c.site.Add(t, "drivers/node_features.mjs"), "http://"+realnode.FreeAddress(t))
		cmd.Env = append(cmd.Env, "SEALANE_TEST_BINARY="+programs.Sealane(t))
		realnode.Run(t, cmd)
	})
	t.Run("transport", func(t *testing.T) {
		t.Parallel()
		realnode.Run(t, c.site.Command(t, c.site.Add(t, "drivers/node_transport.mjs")))
	})
	t.Run("parallel", func(t *testing.T) {
		t.Parallel()
		s := c.newScenario(t, language{name: "node"}, "parallel")
		s.stream(`{}`)
		s.set(func(call string, n int) fault { return fault{drop: call == "publish" && n%40 == 0} })
		cmd := c.site.Command(t, c.site.Add(t, "drivers/node_parallel.mjs"), strings.Join(s.proxied.URLs, ","), s.name)
		var answers []event
		check(t, json.Unmarshal([]byte(realnode.Run(t, cmd)), &answers))
		equal(t, "accepted", s.auditAnswers(answers), 100)
	})
	t.Run("commonjs", func(t *testing.T) {
		testscale.OnlyFull(t, "npm fetches Jest, Vitest and a compiler")
		t.Parallel()
		c.commonJSProject(t)
	})
}

// commonJSProject installs the tarball into a project with TypeScript 5.9, compiles it, and runs its tests.
func (c *cluster) commonJSProject(t *testing.T) {
	project := sdks.NewSite(t)
	project.Shell(t, `cp -R "$1/." .
		npm ci --ignore-scripts --no-audit --no-fund
		npm install --offline --no-audit --no-fund "$2"/sealane-*.tgz
		cp -P "$2"/node_modules/{knex,pino,postgres} node_modules
		cp shop.ts shop.mts`, must(filepath.Abs("testdata/commonjs")), c.site.Dir)
	const compile = "node_modules/.bin/tsc --noEmit --strict --esModuleInterop --target es2020 --types node,jest "
	for _, arguments := range []string{
		"--module commonjs --moduleResolution node10 shop.test.ts",
		"--module node16 shop.test.ts shop.mts",
		"--module nodenext --skipLibCheck shop.test.ts shop.mts libraries.ts",
		"--module esnext --moduleResolution bundler shop.test.ts",
	} {
		project.Shell(t, compile+arguments)
	}

	binary := programs.Sealane(t)
	project.Shell(t, `SEALANE_TEST_BINARY=$1 node_modules/.bin/vitest run --testTimeout 60000 module.spec`, binary)
	nginx, _ := startNginx(t, c.direct)
	for _, route := range []struct {
		name     string
		urls     []string
		accepted int
	}{{"direct", c.direct.URLs, 2000}, {"nginx", nginx.URLs, 1999}} {
		s := c.newScenario(t, language{name: route.name}, "jest")
		s.stream(`{"partitions": 4}`)
		s.subscribe(`{}`)
		project.Shell(t, `SEALANE_TEST_BINARY=$1 URLS=$2 STREAM=$3 ANSWERS=answers.json \
			node_modules/.bin/jest --preset ts-jest --testTimeout 60000 shop.test`, binary, strings.Join(route.urls, ","), s.name)
		var answers []event
		check(t, json.Unmarshal(must(os.ReadFile(filepath.Join(project.Dir, "answers.json"))), &answers))
		equal(t, route.name+": accepted", s.auditAnswers(answers), route.accepted)
	}
}

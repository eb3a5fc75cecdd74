// Compiles the client, without checking its types: node build.mjs [DIRECTORY [VERSION]]
//
// Node gets CommonJS for both require and import, so that a program has one copy of each class and instanceof holds.
// Bundlers, which cannot always turn require into import, get the ES modules in module/ for both.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import ts from "typescript";

const here = fileURLToPath(new URL(".", import.meta.url));
const [outDir = join(here, "dist"), version = versionOfCheckout()] = process.argv.slice(2);

function versionOfCheckout() {
  try {
    return execFileSync("bash", [join(here, "../../deploy/version")], { encoding: "utf8" }).trim();
  } catch {
    return JSON.parse(readFileSync(join(here, "package.json"), "utf8")).version; // there is no bash
  }
}

function emit(overrides) {
  const { config } = ts.readConfigFile(join(here, "tsconfig.json"), ts.sys.readFile);
  const { fileNames, options } = ts.parseJsonConfigFileContent(config, ts.sys, here);
  const program = ts.createProgram(fileNames, { ...options, noCheck: true, ...overrides });
  const { emitSkipped } = program.emit(undefined, (path, text) => {
    ts.sys.writeFile(path, path.endsWith("/version.js") ? text.replace(/"\d+\.\d+\.[^"]*"/, `"${version}"`) : text);
  });
  if (emitSkipped) throw new Error("the client does not compile; npm run typecheck says why");
}

emit({ outDir });
emit({ outDir: join(outDir, "module"), module: ts.ModuleKind.ES2022, declaration: false, noLib: true, types: [] });
writeFileSync(join(outDir, "module/package.json"), '{ "type": "module" }\n');

// Paths are relative to the repository's root, where `npm run lint` runs it.
import js from "@eslint/js";
import ts from "typescript-eslint";

const globals = ["AbortController", "AbortSignal", "atob", "Buffer", "console", "fetch", "process", "URL"];

export default [
  js.configs.recommended,
  { languageOptions: { globals: Object.fromEntries(globals.map((name) => [name, "readonly"])) } },
  ...ts.configs.recommendedTypeChecked.map((config) => ({ ...config, files: ["sdk/typescript/src/**/*.ts"] })),
  {
    files: ["sdk/typescript/src/**/*.ts"],
    languageOptions: { parserOptions: { project: "tsconfig.json", tsconfigRootDir: import.meta.dirname } },
  },
  ...ts.configs.recommended.map((config) => ({ ...config, files: ["test/**/*.ts"] })),
  { files: ["**/*.mjs", "**/*.ts"], rules: { eqeqeq: "error" } },
];

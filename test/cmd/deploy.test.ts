/** The files in `deploy` name only variables and flags that kv has. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unknownVariables } from "../../node/config/environment.ts";
import { commands } from "../../cmd/commands.ts";
import { root } from "../e2e/executable.ts";

const directory = join(root, "deploy");
const files = readdirSync(directory, { recursive: true, withFileTypes: true })
  .filter((item) => item.isFile())
  .map(({ parentPath, name }) => ({ text: readFileSync(join(parentPath, name), "utf8") }));

test("every variable is one of kv", () => {
  const all = files.flatMap(({ text }) => text.match(/\bKV_[A-Z_]+/g) ?? []);
  // Only the build reads this one.
  const names = all.filter((name) => name !== "KV_BUILD_COMMIT");
  assert.ok(names.length > 10, `${names.length} variables`);
  const environment = Object.fromEntries(names.map((name) => [name, "x"]));
  assert.equal(unknownVariables(environment), []);
});

test("every flag of a unit is one of its command", () => {
  const started = files.flatMap(({ text }) => text.match(/^ExecStart=.*$/gm) ?? []);
  const flags = started.flatMap((line) => {
    const known = commands.get(/\/kv ([a-z]+)/.exec(line)?.[1] ?? "")?.flags ?? {};
    return [...line.matchAll(/--([a-z-]+)/g)].map(([, name = ""]) => ({ name, known }));
  });
  assert.ok(flags.length >= 4, `${flags.length} flags`);
  assert.equal(
    flags.filter(({ name, known }) => !(name in known)).map(({ name }) => name),
    [],
  );
});

test("the npm package has the files that need no source, and no secrets", () => {
  const manifest = readFileSync(join(root, "package.json"), "utf8");
  const packed = (JSON.parse(manifest) as { files: string[] }).files;
  const forSource = ["Dockerfile", "compose", "compose.yaml", ".env"];
  const expected = readdirSync(directory).filter((name) => !forSource.includes(name));
  assert.equal(
    packed.filter((path) => path.startsWith("deploy")),
    expected.sort().map((name) => `deploy/${name}`),
  );
});

test.run();

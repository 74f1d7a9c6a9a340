/** An operator follows the manual to get deleted keys back, with a token that has only their prefix. */

import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { test } from "uvu";
import { rangeRowsMax } from "../../server/state/commands/transaction.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { createKeyspaceAt, kvProcessAt, outcomeAt } from "./keyspaces.ts";
import { scenario, shared, type Scope } from "./scope.ts";

const page = readFileSync(new URL("../../docs/use/history.md", import.meta.url), "utf8");
const section = /## Undo a deletion\n[^]*?```sh\n([^]*?)```/.exec(page)?.[1] ?? "";
const steps = Array.from(section.matchAll(/^kv (.*)$/gm), ([, line = ""]) => line);

const cluster = shared(async (scope) => {
  const all = await Cluster.start(scope, { flags: ["--audit", "all"] });
  await createKeyspaceAt(all.node(1), { name: "shop", shards: 3, replicas: 1 });
  return all;
});

/** Runs a command that must succeed. */
async function run(
  scope: Scope,
  line: string,
  { input = "", ...environment }: Record<string, string> = {},
) {
  const child = kvProcessAt(scope, cluster(), line, environment);
  child.write(input);
  child.endInput();
  assert.is((await child.endsWithin(formationMs)).code, 0, child.stderr);
  return child;
}

const linesOf = (count: number): string[] =>
  Array.from(
    { length: count },
    (_, at) => `{"key":"cart/o${at}","value":"old","contentType":"text/csv"}`,
  );
const revisionFlag = /--revision \d+(?:,\d+)*/;

scenario(
  "a deletion in several transactions names the revision before the first",
  async (scope) => {
    await run(scope, "import", { input: linesOf(rangeRowsMax + 1).join("\n") });
    const { stderr } = await run(scope, "delrange cart/");
    const { stdout } = await run(scope, `count cart/ ${revisionFlag.exec(stderr)?.[0]}`);
    assert.is(Number(stdout), rangeRowsMax + 1);
  },
);

scenario("the revisions can be read also in shards that had nothing to delete", async (scope) => {
  await run(scope, "put one/a v --keyspace shop");
  const flag = revisionFlag.exec((await run(scope, "delrange one/ --keyspace shop")).stderr)?.[0];
  assert.match((await run(scope, `export one/ --keyspace shop ${flag}`)).stdout, '"one/a"');
});

scenario("--if-absent stores a large value only once", async (scope) => {
  const large = JSON.stringify({ key: "large", value: "x".repeat(1 << 20) });
  const input = [large, ...linesOf(3), ...linesOf(1), large].join("\n");
  const { stdout, stderr } = await run(scope, "import --if-absent", { input });
  assert.is(stdout, "imported 4 keys\n");
  assert.match(stderr, "2 keys exist already");
  assert.not.match(stderr, "replaced");
});

scenario("a deleted prefix returns in all shards, and a newer write stays", async (scope) => {
  const ops = { KV_TOKEN: (await run(scope, "token create ops --admin")).stdout.trim() };
  const made = await run(scope, "token create web --keyspace shop --write cart/", ops);
  const web = { KV_TOKEN: made.stdout.trim() };
  const lines = linesOf(60);
  await run(scope, "import --keyspace shop", { ...web, input: lines.join("\n") });

  const [deletion = "", exporting = "", importing = ""] = steps;
  const deleted = await run(scope, deletion, web);
  assert.is(deleted.stdout, "deleted 60 in 3 shards\n");
  const withoutNumbers = (text: string): string => text.replaceAll(/\d+/g, "N");
  assert.match(withoutNumbers(section), `# ${withoutNumbers(deleted.stderr)}`);
  const newer = '{"key":"cart/o1","value":"new","contentType":"text/csv"}';
  await run(scope, "import --keyspace shop", { ...web, input: newer });
  const [command = "", file = ""] = exporting.split(" > ");
  const at = (flag = ""): string => command.replace(revisionFlag, flag);
  assert.match(
    await outcomeAt(scope, cluster(), at("--revision 3"), web),
    /^2 .*3 shards, separated by commas/,
  );
  const { stdout: input } = await run(scope, at(revisionFlag.exec(deleted.stderr)?.[0]), web);
  const imported = await run(scope, importing.replace(file, "-"), { ...web, input });
  assert.is(imported.stdout, "imported 59 keys\n");
  const { stdout } = await run(scope, "export cart/ --keyspace shop", web);
  const unmarked = stdout.replaceAll(/,"kvExport.*/g, "}");
  assert.equal(unmarked.trim().split("\n").sort(), lines.with(1, newer).sort());

  assert.is((await run(scope, "token revoke web", ops)).stderr, "");
  assert.is((await run(scope, "token revoke ops --force", ops)).stderr, "");
  const log = cluster()
    .nodes.map((node) => node.process.stderr)
    .join("");
  for (const revision of /revisions ([\d,]+)/.exec(deleted.stderr)?.[1]?.split(",") ?? [""])
    assert.match(log, `keyspace=shop prefix=cart/o from=127.0.0.1 revision=${revision}\n`);
  assert.match(log, /AUDIT transactEach failed by=web.* key=cart\/o1 /);
  assert.match(log, /AUDIT list ok by=web\S+ keyspace=shop prefix=cart\/ from=127/);
  assert.not.match(log, /AUDIT \S+ refused/);
  assert.not.match(log, /AUDIT \S+ ok by=web.* key=\S+ from=\S+\n/, "each change has a revision");
});

test.run();

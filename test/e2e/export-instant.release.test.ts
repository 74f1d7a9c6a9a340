/** `kv export` and `kv list` show one instant, or say that they do not. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";
import { cleanEnvironment, executable } from "./executable.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { commandMs, scripts } from "./shell-scripts.ts";
import { inTime, until } from "./wait.ts";

const accounts = 3_000;
const balance = 100;
/** With long keys, one page is more than a pipe holds. */
const keyOf = (at: number): string => `bank/${1_000 + at}/${"x".repeat(600)}`;

async function startBank(scope: Scope, options: ClusterOptions) {
  const { nodes } = await Cluster.start(scope, options);
  const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");
  const kv = connect(endpoints, { timeout: loadTimeoutMs });
  scope.onEnd(() => kv.close());
  await Promise.all(Array.from({ length: accounts }, (_, at) => kv.put(keyOf(at), `${balance}`)));

  /** Moves money from the first page to a later one. */
  const transfer = (nth: number) =>
    kv
      .txn()
      .do({ op: "incr", key: keyOf(nth % 1_000), by: -1 })
      .do({ op: "incr", key: keyOf(accounts - 1 - ((nth * 7) % 2_000)), by: 1 })
      .commit();

  /** Runs a command whose reader stands still in the first page until `meanwhile` is done. */
  async function slowly(words: string, meanwhile: () => Promise<unknown>) {
    const env = cleanEnvironment({ KV_ENDPOINTS: endpoints });
    const child = spawn(executable, words.split(" "), { env, stdio: ["ignore", "pipe", "pipe"] });
    scope.onEnd(() => void child.kill());
    await inTime(words, commandMs, once(child.stdout, "readable"));
    await meanwhile();
    const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
    const [out, err] = await inTime(words, commandMs, ended);
    return { out, err, code: child.exitCode };
  }
  return { kv, nodes, transfer, slowly, run: scripts(scope, endpoints) };
}

function assertWhole(out: string): void {
  const values = Array.from(out.matchAll(/"value":"(-?\d+)"/g), ([, value]) => Number(value));
  assert.equal([values.length, values.reduce((a, b) => a + b)], [accounts, accounts * balance]);
}

const bank = shared((scope) => startBank(scope, {}));

for (const words of ["export bank/", "list bank/ -o json", "list bank/ --one-instant -o json"]) {
  scenario(`${words} has a constant sum while transactions run`, async () => {
    const { transfer, slowly } = bank();
    let nth = 0;
    const ended = new AbortController();
    const writers = Array.from({ length: 4 }, async () => {
      while (!ended.signal.aborted) await transfer(nth++);
    });
    const { out, err, code } = await slowly(words, () => transfer(nth++)).finally(() =>
      ended.abort(),
    );
    await Promise.all(writers);
    assert.is(code, 0, err);
    assert.not.match(err, "instant");
    assertWhole(out);
  });
}

scenario(
  "a key that expires after the instant of an export is in it, with the deadline of that instant",
  async () => {
    const { kv, slowly, run } = bank();
    await kv.put("bank/z", "short", { ttl: "1h" });
    const { out } = await slowly("export bank/", async () => {
      await kv.touch("bank/z", 1);
      await until("the key expires", commandMs, async () => (await kv.get("bank/z")) === undefined);
    });
    assert.match(out, /\{"key":"bank\/z","value":"short",.*"ttlMs":3\d{6},"kvExportEnd".*\n$/);
    const { revision } = await kv.put("brief", "gone", { ttl: 1 });
    await until("the key expires", commandMs, async () => (await kv.get("brief")) === undefined);
    assert.match(
      (await run(`$kv export brief --revision ${revision}`)).out,
      /"ttlMs":1,"kvExport.*\n$/,
    );
  },
);

scenario("an export goes on with the node that still has its revision", async () => {
  const { nodes, transfer, slowly, run } = bank();
  const { revision } = await transfer(0);
  const { out } = await slowly("export bank/", async () => {
    await transfer(1);
    for (const { httpPort } of nodes.slice(0, 2)) {
      const endpoint = `--endpoints 127.0.0.1:${httpPort}`;
      await run(`$kv count ${endpoint} && { $kv compact ${endpoint} || true; }`);
    }
  });
  assertWhole(out);
  assert.is((await run(`$kv export bank/ --revision ${revision}`)).out, out);
});

scenario("an export that the history has passed fails, and cannot be imported", async () => {
  const { nodes, transfer, slowly, run } = bank();
  const { out, err, code } = await slowly("export bank/", async () => {
    await transfer(0);
    // After a read, a node has applied the transfer.
    await Promise.all(nodes.map((node) => node.get("any")));
    assert.is((await run("$kv compact")).code, 0);
  });
  assert.is(code, 1);
  assert.match(err, /^kv: the export is incomplete, because no node has revision \d+ in its/);
  const end = out.split("\n").slice(-3).join("\n");
  const imported = await run(`printf %s '${end}' | $kv import --dry-run`);
  assert.is.not(imported.code, 0);
  assert.match(imported.err, "this file is incomplete");
});

scenario("a list that the history has passed fails, unless it has --latest", async () => {
  const { nodes, transfer, slowly, run } = bank();
  const discard = async (): Promise<void> => {
    await transfer(0);
    await Promise.all(nodes.map((node) => node.get("any")));
    assert.is((await run("$kv compact")).code, 0);
  };
  const { err, code } = await slowly("list bank/", discard);
  assert.is(code, 1);
  assert.match(err, /^kv: the list is incomplete, .* use --latest/);
  assert.is((await slowly("list bank/ --latest", discard)).code, 0);
  assert.match((await run("$kv list --latest --one-instant")).err, "contradicts");
});

scenario(
  "without a history, an export works and says if it is not of one instant",
  async (scope) => {
    const { transfer, slowly, run } = await startBank(scope, {
      size: 1,
      flags: ["--history", "off"],
    });
    const { out, err, code } = await slowly("export bank/", () => transfer(0));
    assert.equal([code, out.split("\n").length - 1], [0, accounts]);
    assert.match(err, /^kv: the export is not of one instant, [^\n]*\n\(3000 keys\)\n$/);
    const listed = await slowly("list bank/", () => transfer(0));
    assert.equal([listed.code, listed.err], [0, "(3000 keys)\n"]);
    const last = `printf %s '${out.split("\n").at(-2)}' | $kv import --partial --replace`;
    assert.match((await run(last)).err, /may not be of one instant.*--accept-loss; nothing was/);
    assert.is((await run(`${last} --accept-loss`)).code, 0);
    // In one pipe, the import would write while the export reads.
    const file = join(scope.temporaryDirectory(), "quiet.ndjson");
    const quiet = await run(`$kv export bank/ > ${file} && $kv import ${file} --prefix quiet/`);
    assert.is(quiet.code, 0, quiet.err);
  },
);

test.run();

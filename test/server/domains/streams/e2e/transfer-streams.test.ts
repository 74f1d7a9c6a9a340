/** Streams in `kv export` and `kv import`. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../../../client/client.ts";
import {
  fillSampleStreams,
  onStream,
  streamsIn,
  textAfter,
} from "../node/shards/sample-streams.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { createKeyspaceAt, outcomeAt } from "../../../../e2e/keyspaces.ts";
import { scenario, shared, type Scope } from "../../../../e2e/scope.ts";

const cluster = shared((scope) => Cluster.start(scope, { size: 1 }));
const client = () => connect(`127.0.0.1:${cluster().node(1).httpPort}`);
const imported = (scope: Scope, lines: readonly string[], flags = "") =>
  outcomeAt(scope, cluster(), `import ${flags}`.trim(), { input: lines.join("") });
const exported = async (scope: Scope, words: string): Promise<string[]> =>
  (await outcomeAt(scope, cluster(), `export ${words}`)).match(/\{"k.*\n/g) ?? [];

scenario("streams move from shards to shards, and a saved offset continues", async (scope) => {
  using kv = client();
  await createKeyspaceAt(cluster().node(1), { name: "from", shards: 3, replicas: 1 });
  await createKeyspaceAt(cluster().node(1), { name: "to", shards: 2, replicas: 1 });
  const check = await fillSampleStreams(kv.keyspace("from"));
  await kv.keyspace("from").put("chats/1", "key");
  const lines = await exported(scope, "--keyspace from");
  assert.is(await imported(scope, lines, "--keyspace to"), "0 imported 3 keys and 4 streams\n");
  await check(kv.keyspace("to"));
  assert.match(
    await imported(scope, lines, "--keyspace to"),
    /^0 imported 1 key and 3 streams\nkv: 1 job was skipped.*\nkv: 1 output was skipped/,
  );
  assert.is(await textAfter(kv.keyspace("to"), "chats/1"), "abc");
  assert.is((await exported(scope, "--keyspace from --skip-streams")).length, 3);
});

scenario(
  "an export has the bytes, the owner and the date, of the instant of its keys",
  async (scope) => {
    using kv = client();
    const contentType = "application/octet-stream";
    await onStream(kv, "one/a", {
      op: "restartStream",
      owner: "job",
      contentType,
      expiresAt: "2999-01-01T00:00Z",
    });
    const large = { valueBase64: Buffer.alloc(1 << 20, 0xff).toString("base64"), contentType };
    for (let nth = 0; nth < 2; nth++) await onStream(kv, "one/a", large);
    await onStream(kv, "one/empty", { op: "createStream", close: true });
    const { revision } = await kv.put("one/key", "1");
    await onStream(kv, "one/a", { op: "deleteStream" }, { value: "later" });
    await onStream(kv, "one/later", { value: "later" });
    const lines = await exported(scope, `one/ --revision ${revision}`);
    assert.is(lines.length, 7);
    assert.match(lines[0] ?? "", /"expiresAtMs":32472144000000,.*"owner":"job"/);
    assert.match(await imported(scope, lines, "--prefix copy/"), /^0 imported 1 key and 2 streams/);
    const bare = (all: string[]) => all.join("").replaceAll(/copy\/|"expiresInMs":\d+/g, "");
    assert.ok(bare(await exported(scope, "copy/")) === bare(lines));
  },
);

scenario("an output follows its job to another name, and not to another shard", async (scope) => {
  using kv = client();
  await kv.jobs("ai/asks").add("", { id: "j", output: kv.stream("ai/reply") });
  const lines = await exported(scope, "ai/");
  await createKeyspaceAt(cluster().node(1), { name: "apart", shards: 4, replicas: 1 });
  const parted = await imported(scope, lines, "--keyspace apart --rename-queue ai/asks={b}");
  assert.match(parted, /^[12] .*has the output ai\/reply, which would be on another shard/s);
  assert.match(await imported(scope, lines, "--prefix x/ --rename-queue x/ai/asks=z"), /^0 /);
  assert.ok(await kv.jobs("z").cancel("j"));
  assert.is(await textAfter(kv, "x/ai/reply"), 404);
  assert.is(await textAfter(kv, "ai/reply"), "[]");
  assert.equal(await exported(scope, "ai/ --skip-jobs"), []);
  await kv.stream("ai/reply").append("log");
  assert.match((await exported(scope, "ai/ --skip-jobs")).join(""), /log.*"closed":true/s);
});

scenario("the output of a job that an import skips is skipped too", async (scope) => {
  using kv = client();
  for (const [name, id] of Object.entries({ plain: "j", hashed: "a b" })) {
    const [queue, reply] = [kv.jobs(`${name}/asks`), kv.stream(`${name}/reply`)];
    await queue.add("", { id, output: reply });
    const lines = await exported(scope, `${name}/`);
    await reply.append("answer");
    const replaced = await imported(scope, lines, "--replace");
    assert.match(replaced, /^0 imported 0 keys\n[^]*1 output was skipped with its job/, name);
    assert.is(await textAfter(kv, `${name}/reply`), '["answer"]');

    assert.match(await imported(scope, lines, "--prefix again/"), /^0 .* and 1 stream\n/);
    assert.ok(await kv.jobs(`again/${name}/asks`).cancel(id));
    assert.match(await imported(scope, lines, "--prefix again/"), /^0 /);
    assert.is(await textAfter(kv, `again/${name}/reply`), 404, name);
    assert.match(await imported(scope, lines, "--prefix again/ --again"), /^0 /);
    assert.is(await textAfter(kv, `again/${name}/reply`), "[]");
  }
  await kv.jobs("reused").add("", { id: "j", idUntil: "ended" });
  const ofStep = linesOf("reused/reply", "a", { owner: "job:reused/j/step", awaitsJob: true });
  assert.match(await imported(scope, ofStep), /1 output was skipped/);
});

scenario("a closed output is imported, although the id of its job is taken", async (scope) => {
  using kv = client();
  const reply = kv.stream("done/reply");
  await kv.jobs("done/asks").add("", { id: "j", output: reply });
  await reply.append("answer");
  await reply.close();
  const lines = await exported(scope, "done/");
  await reply.delete();
  assert.match(await imported(scope, lines), /^0 /);
  assert.is(await textAfter(kv, "done/reply"), '["answer"]');
});

scenario("an export without the queue has no open output", async (scope) => {
  using kv = client();
  const [empty, log] = [kv.stream("pages/empty"), kv.stream("pages/log")];
  for (const [id, output] of [empty, log].entries()) await kv.jobs("scan").add("", { id, output });
  await log.append("line");
  const outcome = await outcomeAt(scope, cluster(), "export pages/");
  assert.not.match(outcome, "pages/empty");
  assert.match(outcome, /"pages\/log".*"closed":true/);
  assert.match(outcome, /kv: the export lacks the jobs of 2 outputs/);
});

const offset = (at: number): string =>
  ["7", at.toString(16)].map((hex) => hex.padStart(14, "0")).join("_");

/** The lines of a stream with one append for each character. */
function linesOf(
  kvStream: string,
  text: string,
  { first = 0, closed = false, ...settings }: { first?: number; [field: string]: unknown } = {},
): string[] {
  const appends = Array.from(text, (value, at) => ({
    after: offset(first + at),
    offset: offset(first + at + 1),
    value,
  }));
  const start = { first: offset(first), contentType: "text/plain", ...settings };
  return [start, ...appends, { last: offset(first + text.length), closed }].map(
    (part) => `${JSON.stringify({ kvStream, ...part })}\n`,
  );
}

scenario("an import continues its own stream, and leaves any other one as it is", async (scope) => {
  using kv = client();
  const text = "x".repeat(200);
  const lines = linesOf("long", text, { closed: true });
  const file = join(scope.temporaryDirectory(), "cut.ndjson");
  writeFileSync(file, lines.slice(0, -1).join(""));
  assert.match(
    await imported(scope, [], file),
    /^2 .*lacks the last line of the stream long.*nothing was imported/,
  );
  assert.match(
    await imported(scope, lines.toSpliced(150, 1)),
    /^2 .*line 151 does not continue.*--from-line 1\n/,
  );
  assert.is(await textAfter(kv, "long"), text.slice(0, 127));
  assert.match(await imported(scope, lines), /^0 /);
  assert.is(await textAfter(kv, "long"), text);

  const others = { bytes: "ax", settings: "ab", closed: "a", longer: "abcd" };
  const stored = Object.entries(others).flatMap(([name, own]) =>
    linesOf(name, own, { closed: name === "closed", ...(name === "settings" && { keepMs: 1e9 }) }),
  );
  await imported(scope, stored);
  await onStream(kv, "start", { value: "a" });
  const all = Object.entries({ ...others, start: "a" });
  const input = all.flatMap(([name]) => linesOf(name, "abc", { closed: true }));
  assert.match(
    await imported(scope, input),
    /^1 kv: 5 streams exist with other content: bytes, .*\n.*--replace/,
  );
  assert.match(await imported(scope, input, "--if-absent"), /^0 [^]*5 streams exist already/);
  for (const [name, own] of all) assert.is(await textAfter(kv, name), own);
  assert.match(await imported(scope, input, "--replace"), /^0 imported 0 keys and 5 streams/);
  for (const [name] of all) assert.is(await textAfter(kv, name, offset(1)), "bc");
});

scenario("a trimmed offset stays lost, and a stream past its date is skipped", async (scope) => {
  using kv = client();
  const dated = { expiresAtMs: Date.UTC(2001, 0), expiresInMs: 600_000, first: 0 };
  const lines = [...linesOf("trimmed", "cd", { first: 2 }), ...linesOf("dated", "a", dated)];
  assert.match(
    await imported(scope, lines),
    /^0 imported 0 keys and 1 stream\n.*1 stream is past its date/,
  );
  assert.equal(await Promise.all([1, 2].map((at) => textAfter(kv, "trimmed", offset(at)))), [
    410,
    "cd",
  ]);
  assert.equal(await streamsIn(kv, "name=dated"), []);
  assert.match(await imported(scope, lines, "--hold-dates"), /^0 imported 0 keys and 2 streams/);
  assert.is(await textAfter(kv, "dated"), "a");
});

test.run();

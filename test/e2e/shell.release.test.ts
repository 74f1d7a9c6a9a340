/** One-shot commands in a shell's pipes: data on standard output, remarks on standard error. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { TestStore } from "../server/test-store.ts";
import { serveRows } from "../server/raw-http.ts";
import { skipped } from "../harness/skipped.ts";
import { executable } from "./executable.ts";
import { KvProcess, whyNoTerminal } from "./process.ts";
import { scenario } from "./scope.ts";
import { commandMs, shell } from "./shell-scripts.ts";

async function fill(store: TestStore, count: number): Promise<void> {
  for (let at = 0; at < count; at++) await store.put(`l/${at}`, new Uint8Array([0x76]));
}

scenario("a value comes from a pipe or a file, byte by byte", async (scope) => {
  const { store, run } = await shell(scope);
  const bytes = (key: string): string =>
    Buffer.from(store.rows.get(key)?.value ?? []).toString("hex");
  assert.is((await run("printf 'a\\0\\377\\n' | $kv put piped")).code, 0);
  assert.is(bytes("piped"), "6100ff0a");
  assert.is(
    (await run("printf b >file; $kv append piped - <file && $kv put named --file file")).code,
    0,
  );
  assert.equal([bytes("piped"), bytes("named")], ["6100ff0a62", "62"]);
  assert.is((await run("$kv get piped | od -An -tx1")).out.trim(), "61 00 ff 0a 62");
  assert.is((await run("$kv put dash -- -")).code, 0);
  assert.is(bytes("dash"), "2d");
  const types = ["piped", "named", "dash"].map((key) => store.rows.get(key)?.contentType);
  const text = "text/plain; charset=utf-8";
  assert.equal(types, [null, text, text]);
});

scenario("a value that is too long is refused at once, with the limit", async (scope) => {
  const { store, run } = await shell(scope);
  const { code, err } = await run("yes | $kv put k");
  assert.is(code, 2);
  assert.match(err, /^kv: standard input has more than 1048576 bytes, the maximum for a value/);
  const none = await run("$kv put k </dev/null");
  assert.equal([none.code, store.writes], [2, 0]);
  assert.match(none.err, /put needs a value/);
});

scenario("a listing gives every row, and counts them on standard error", async (scope) => {
  const { store, run } = await shell(scope);
  await fill(store, 2_500);
  const keys = await run("$kv list --keys-only | wc -l");
  assert.equal([keys.out.trim(), keys.err], ["2500", "(2500 keys)\n"]);
  const table = await run("$kv list -o table | wc -l");
  assert.equal([table.out.trim(), table.err], ["2502", "(2500 keys)\n"]);
  const json = await run("$kv list -o json");
  const { rows, more, revision } = JSON.parse(json.out) as Record<string, unknown>;
  assert.equal([(rows as unknown[]).length, more, revision, json.err], [2_500, false, 2_501, ""]);
  const limited = await run("$kv list --limit 1 -o table");
  assert.is(limited.err, "(1 key; continue with --after l/0)\n");
  const grouped = await run("$kv list --delimiter / -o text");
  assert.equal([grouped.out, grouped.err], ["l/\n", "(0 keys, 1 prefix)\n"]);
});

scenario("a command ends quietly when nobody reads its output", async (scope) => {
  const { store, run } = await shell(scope);
  await fill(store, 20_000);
  const { out, err } = await run("{ $kv list; echo $? >code; } | head -1; cat code");
  assert.equal([out, err], ["l/0 = v\n0\n", ""]);
});

scenario("what is no answer leaves standard output empty", async (scope) => {
  const { run } = await shell(scope);
  const silent: [words: string, says: string][] = [
    ["get none", "not found\n"],
    ["get none -o table", "not found\n"],
    ["getdel none", "not found\n"],
    ["del none", "not found\n"],
    ["lock show none", "free\n"],
    ["election show none", "no leader\n"],
  ];
  for (const [words, says] of silent) {
    assert.equal(await run(`$kv ${words}`), { code: 1, out: "", err: says }, words);
  }
  const json = await run("$kv get none -o json");
  assert.equal(json, { code: 1, out: '{"key":"none","found":false}\n', err: "" });
});

scenario("a transaction may begin with a byte order mark, or be UTF-16", async (scope) => {
  const { store, run } = await shell(scope);
  const json = '{"then":[{"op":"put","key":"k","value":"v"}]}';
  assert.is((await run(`printf '\\357\\273\\277%s' '${json}' | $kv txn`)).code, 0);
  const wide = Buffer.from(`\ufeff${json}`, "utf16le").toString("base64");
  assert.is((await run(`echo ${wide} | base64 -d >file; $kv txn file`)).code, 0);
  assert.is(store.rows.get("k")?.revision, 3);
});

scenario("a refusal names what was given", async (scope) => {
  const { run } = await shell(scope);
  const refusals: [script: string, code: number, says: RegExp][] = [
    ["$kv list t/ --after zz", 2, /^kv: --after zz does not begin with the prefix t\/.*last key/],
    ["$kv put k v --if-match 1", 1, /^kv: --if-match 1 does not hold: the key does not exist/],
    ['echo \'{"then":[{"op":"put","key":"k"}]}\' | $kv txn', 2, /`then\[0\].value` is missing/],
    ["$kv recover -o json", 2, /^kv: unknown flag -o; kv recover --help/],
    ["$kv put k --file none", 2, /^kv: none cannot be read \(ENOENT\)/],
    ["$kv txn </dev/null", 2, /^kv: standard input is empty/],
    ["$kv gte k", 2, /^kv: there is no command "gte"; did you mean kv get\?/],
  ];
  for (const [script, code, says] of refusals) {
    const said = await run(script);
    assert.is(said.code, code, script);
    assert.match(said.err, says, script);
  }
});

scenario("the exit code of health says whether every endpoint is ready", async (scope) => {
  const { run } = await shell(scope);
  const ready = await run("$kv health");
  assert.equal([ready.code, ready.err], [0, ""]);
  assert.match(ready.out, /^127\.0\.0\.1:\d+ is ready/);
  const other = await run("$kv health --endpoints $KV_ENDPOINTS,127.0.0.1:9");
  assert.is(other.code, 1);
  assert.match(other.out, / is ready/);
  assert.match(other.err, /^127\.0\.0\.1:9 is not ready: cannot connect/);
});

scenario("an export followed by an import gives the same keys", async (scope) => {
  const { store, run } = await shell(scope);
  await fill(store, 1_500);
  await run(`printf 'a\\0\\377' | $kv put k/bytes; $kv put k/ttl x --ttl 1h --content-type a/b`);
  const before = await run("$kv export >all && cat all");
  const leftOut =
    "kv: left out: " +
    "any tokens, leases, locks and results for idempotency keys; kv backup has all data\n";
  assert.equal([before.code, before.err], [0, `${leftOut}(1502 keys)\n`]);
  const again = await run("$kv delrange --start a; $kv import all && $kv export k/");
  assert.match(again.out, /imported 1502 keys/);
  assert.match(again.out, /\{"key":"k\/bytes","valueBase64":"YQD\/","contentType":null[,}]/);
  const [, left] =
    /"key":"k\/ttl","value":"x","contentType":"a\/b","ttlMs":(\d+)/.exec(again.out) ?? [];
  assert.ok(Number(left) > 3_500_000 && Number(left) <= 3_600_000, `${left} ms`);
  assert.is(
    (await run("$kv export | sed s/,.ttlMs.*/}/ >b; sed s/,.ttlMs.*/}/ all | cmp - b")).code,
    0,
  );
});

scenario("a broken line stops a file before any write, and a pipe can continue", async (scope) => {
  const { store, run } = await shell(scope);
  const good = `awk 'BEGIN { for (i = 1; i <= 10500; i++) print "{\\"key\\":\\"n/" i "\\",\\"value\\":1}" }'`;
  const whole = await run(`${good} >good; sed '10000s/1}/}/' good >bad; $kv import bad`);
  assert.match(whole.err, /^kv: bad: line 10000 is not valid JSON: .*; nothing was imported\n$/);
  assert.equal([whole.code, store.rows.size], [2, 0]);
  const said = await run("$kv import <bad");
  const message =
    'kv: standard input: line 10000 is not valid JSON: {"key":"n/10000","value":}; ' +
    "9999 keys before it were imported; continue with --from-line 10000\n";
  assert.equal(said, { code: 2, out: "", err: message });
  assert.is(store.rows.size, 9_999);
  const dry = await run("$kv import bad --dry-run | tail -1");
  assert.match(dry.out + dry.err, /"n\/9999".*\n.*"value":\}; nothing was stored\n$/);
  const rest = await run("$kv import good --from-line 10000");
  assert.equal(rest, { code: 0, out: "imported 501 keys\n", err: "" });
  assert.is(store.rows.size, 10_500);
  const refused = await run("$kv import good --endpoints 127.0.0.1:1");
  assert.is(refused.code, 3);
  assert.match(refused.err, /^kv: 127.0.0.1:1: cannot connect/);
});

scenario("an import shows on a terminal how far it is", async (scope) => {
  const noTerminal = whyNoTerminal();
  if (noTerminal !== null) return skipped(noTerminal);
  const { port, listener, store } = await serveRows();
  scope.onEnd(() => listener.close(0));
  const file = join(scope.temporaryDirectory(), "rows.csv");
  const rows = Array.from({ length: 60_000 }, (_, at) => `${at},${"v".repeat(100)}\n`);
  writeFileSync(file, `key,value\n${rows.join("")}`);
  const command = [executable, "import", file, "--endpoints", `127.0.0.1:${port}`];
  const child = new KvProcess(scope, { name: "import", command, input: "terminal" });
  await child.says(/\d+ keys, \d+ % …/, { within: commandMs });
  assert.is((await child.endsWithin(commandMs)).code, 0);
  assert.match(child.screen(), /imported 60000 keys/);
  assert.is(store.rows.size, 60_000);
});

scenario("kv shell executes the lines of a pipe, and says if no node answers", async (scope) => {
  const { run } = await shell(scope);
  const said = await run("printf 'put a 1\\nincr a\\nexit\\nincr a' | $kv shell");
  assert.equal(said, { code: 0, out: "created, revision 2\n2\n", err: "" });
  const none = await run("$kv shell --endpoints 127.0.0.1:1 </dev/null");
  assert.is(none.code, 3);
  assert.match(none.err, /^kv: .*127\.0\.0\.1:1/);
});

scenario(
  "after .bail off, a script with a line that fails goes on, and ends with the code of the error",
  async (scope) => {
    const { run } = await shell(scope);
    const wrong = await run("printf '.bail off\\nbogus\\nput a x\\nget none' | $kv shell");
    assert.equal([wrong.code, wrong.out], [2, "bail off\ncreated, revision 2\nnot found\n"]);
    assert.match(wrong.err, /^error: there is no command bogus/);
    const refused = await run("printf 'incr a\\nexit' | $kv shell");
    assert.equal([refused.code, refused.out], [1, ""]);
    const json = await run("printf '.bail off\\n.mode json\\nincr a' | $kv shell");
    assert.equal([json.code, json.err], [1, ""]);
    assert.match(json.out, /\n\{"ok":false,/);
    const warned = await run(String.raw`printf '%s\n' 'get a\.b' | $kv shell`);
    assert.equal(
      [warned.code, warned.err.split(" (")[0]],
      [0, String.raw`warning: a\.b is read as a.b`],
    );
    assert.is((await run("echo 'get none' | $kv shell")).code, 0);
    if (existsSync("/dev/full"))
      assert.is((await run("echo 'get a' | $kv shell >/dev/full")).code, 3);
  },
);

scenario("a flag without a value does not swallow the next word", async (scope) => {
  const { store, run } = await shell(scope);
  const dry = await run(`echo '{"a":"1"}' >file; echo '{"b":"1"}' | $kv import --dry-run file`);
  assert.match(dry.out, /^\{"key":"a"/);
  assert.is(store.writes, 0);
  await run("$kv put a 1; $kv put b 2");
  assert.is((await run("$kv list --keys-only b")).out, "b\n");
});

scenario(
  "kv shell is a prompt on a terminal, with a history in the home directory",
  async (scope) => {
    const noTerminal = whyNoTerminal();
    if (noTerminal !== null) return skipped(noTerminal);
    const { port, listener } = await serveRows();
    scope.onEnd(() => listener.close(0));
    const home = scope.temporaryDirectory();
    const command = [executable, "shell", "--endpoints", `127.0.0.1:${port}`];
    const environment = { HOME: home };
    const child = new KvProcess(scope, { name: "shell", command, environment, input: "terminal" });
    await child.says(/kv> /, { within: commandMs });
    child.write("put a 1\r");
    await child.says(/created, revision 2/);
    child.write("exit\r");
    assert.is((await child.endsWithin(commandMs)).code, 0);
    assert.is(readFileSync(join(home, ".kv_history"), "utf8"), "put a 1\nexit\n");
  },
);

test.run();

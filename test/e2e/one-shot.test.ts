/** One-shot commands ask what HTTP has to ask, with the flags that the prompt has too. */

import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { serveRows } from "../server/raw-http.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { type Scope, scenario } from "./scope.ts";
import { until } from "./wait.ts";

const commandMs = 20_000;

/** The words, the exit code, and what is said: on standard output, or on standard error after 1. */
const dialogue: [words: string[], code: number, says: RegExp][] = [
  [["put", "k", "v", "--if-none-match", "*"], 0, /^created, revision 2\n$/],
  [["put", "k", "w", "--if-match=7"], 1, /revision 2.*not_applied/],
  [["put", "k", "w", "--ttl", "1h"], 0, /^replaced/],
  [["get", "k"], 0, /^w$/],
  [
    ["get", "k", "-o", "json"],
    0,
    /^\{"key":"k","value":"w",.*"createRevision":2,"ttlMs":3600000\}\n$/,
  ],
  [["list", "-o", "table"], 0, /^key.*expires in\n---[- ]*\nk +w +\d +1 h 0 min\n$/],
  [["touch", "k", "2h"], 0, /^expires in 2 h 0 min\n/],
  [["incr", "n", "-5", "--min", "-4"], 1, /below -4/],
  [["incr", "n", "5", "--idempotency-key", "once"], 0, /^5\n$/],
  [["max", "n", "9"], 0, /^9\n$/],
  [["min", "n", "-9"], 0, /^-9\n$/],
  [["append", "k", " and more"], 0, /^w and more\n$/],
  [["list", "--reverse", "--keys-only", "--limit", "1"], 0, /^n\n$/],
  [["count"], 0, /^2\n$/],
  [["getdel", "k"], 0, /^w and more$/],
  [["getdel", "k"], 1, /^not found\n$/],
  [["delrange"], 2, /needs a prefix/],
  [["delrange", "--start", "a", "--end", "z"], 0, /^deleted 1/],
  [["list", "--limit", "many"], 2, /not a valid --limit/],
  [["get", "k", "--ttl", "1s"], 2, /unknown flag --ttl/],
];

const sessions: typeof dialogue = [
  [["get", "k", "--wait", "10ms", "-o", "json"], 1, /^\{"key":"k","changed":false\}\n$/],
  [["get", "k", "--after", "1"], 2, /--after needs --wait/],
  [["lease", "grant", "1h"], 0, /^lease 2, for 1 h 0 min\n$/],
  [["put", "k", "v", "--lease", "2"], 0, /^created/],
  [["put", "k", "v", "--lease", "2", "--ttl", "1s"], 2, /--ttl cannot be combined with --lease/],
  [["lease", "keepalive", "2", "-o", "json"], 0, /^\{"id":2,"ttlMs":3600000\}\n$/],
  [["lease", "show", "2", "-o", "json"], 0, /^\{"id":2,"ttlMs":3600000,"remainingMs":\d+\}\n$/],
  [["lease", "revoke", "2"], 0, /^revoked, 1 key deleted/],
  [["lease", "show", "2"], 1, /there is no lease 2/],
  [["lease", "grant", "soon"], 2, /soon is not a time/],
  [["lock", "show", "a"], 1, /^free\n$/],
  [["lock", "acquire", "a", "--idempotency-key", "x"], 0, /^held, token 6, lease 6\n$/],
  [["lock", "acquire", "a", "--idempotency-key", "x"], 0, /^held, token 6, lease 6\n$/],
  [["lock", "acquire", "a", "--wait", "50ms"], 1, /another client is first.*--wait/],
  [["lock", "show", "a", "-o", "json"], 0, /^\{"name":"a","holder":\{"token":6,"lease":6\},"wait/],
  [["lock", "release", "a", "5"], 1, /token 5 does not hold it/],
  [["lock", "release", "a", "6"], 0, /^released/],
  [["lock", "deploy"], 2, /acquire NAME, show NAME, release NAME TOKEN/],
  [["election", "show", "e"], 1, /^no leader\n$/],
  [["election", "campaign", "e", "me"], 0, /^elected, token 13, lease 13\n$/],
  [["election", "proclaim", "e", "13", "still me"], 0, /^proclaimed/],
  [["election", "show", "e"], 0, /^still me$/],
  [["election", "resign", "e", "13"], 0, /^resigned/],
  [["lock", "acquire", "c", "--", "sh", "-c", "echo $KV_LOCK_TOKEN; exit 7"], 7, /^\d+\n$/],
  [["lock", "show", "c"], 1, /^free\n$/],
  [["lock", "acquire", "--", "-c-", "--", "echo", "-n", "hi"], 0, /^hi$/],
  [["lock", "acquire", "c", "--", "./none"], 127, /none cannot be started/],
  [["lock", "acquire", "c", "--"], 2, /no command after --/],
  [["lock", "acquire", "c", "--lease", "4", "--", "true"], 2, /--lease cannot be combined/],
  [["election", "campaign", "e", "me", "--", "sh", "-c", "kill -9 $$"], 137, /^$/],
];

async function ask(scope: Scope, sentences: typeof dialogue) {
  const { port, listener, store } = await serveRows();
  scope.onEnd(() => listener.close(0));
  const run = (words: readonly string[]): KvProcess => {
    const dashesAt = words.indexOf("--");
    const at = dashesAt < 0 ? words.length : dashesAt;
    const endpoints = ["--endpoints", `127.0.0.1:${port}`];
    return new KvProcess(scope, {
      name: `kv ${words.join(" ")}`,
      command: [
        ...commandLineOf("executable"),
        ...words.slice(0, at),
        ...endpoints,
        ...words.slice(at),
      ],
      directory: scope.temporaryDirectory(),
    });
  };
  for (const [words, code, says] of sentences) {
    const child = run(words);
    const ending = await child.endsWithin(commandMs);
    const said = child.stdout === "" ? child.stderr : child.stdout;
    assert.is(ending.code, code, `${words.join(" ")}: ${said}`);
    assert.match(said, says, `${words.join(" ")}: ${said}`);
  }
  return { store, run };
}

scenario("conditions, times, numbers and ranges from a shell", async (scope) => {
  await ask(scope, dialogue);
});

scenario("leases, locks and elections from a shell", async (scope) => {
  await ask(scope, sessions);
});

scenario("a write is done by the next endpoint when the first one hangs", async (scope) => {
  const { port, listener, store } = await serveRows();
  scope.onEnd(() => listener.close(0));
  const frozen = createServer(() => {}).listen(0, "127.0.0.1");
  await once(frozen, "listening");
  scope.onEnd(() => void frozen.close());
  const frozenPort = (frozen.address() as AddressInfo).port;
  const endpoints = `127.0.0.1:${frozenPort},127.0.0.1:${port}`;
  const child = new KvProcess(scope, {
    name: "kv put",
    command: [...commandLineOf("executable"), "put", "k", "v", "--endpoints", endpoints],
  });
  const ending = await child.endsWithin(commandMs);
  assert.equal([ending.code, child.stdout], [0, "created, revision 2\n"], child.stderr);
  assert.is(store.writes, 1);
});

for (const form of ["executable", "deno"] as const) {
  scenario(`no command on ${form} goes through a web proxy`, async (scope) => {
    const { port, listener } = await serveRows();
    scope.onEnd(() => listener.close(0));
    const asked: string[] = [];
    const proxy = createServer((socket) => {
      socket.on("error", () => {});
      socket.once("data", (data) => {
        asked.push(data.toString("latin1").split("\r\n")[0] ?? "");
        socket.destroy();
      });
    }).listen(0, "127.0.0.1");
    await once(proxy, "listening");
    scope.onEnd(() => void proxy.close());
    const address = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const commands: [words: string[], says: string][] = [
      [["put", "k", "v"], "created, revision 2\n"],
      [["export", "--after", "k"], "\n"],
      // The command that kv runs gets the variable as it was given.
      [["lock", "acquire", "x", "--", "sh", "-c", "echo $HTTP_PROXY"], `${address}\n`],
    ];
    for (const [words, says] of commands) {
      const child = new KvProcess(scope, {
        name: `kv ${words.join(" ")}`,
        command: [...commandLineOf(form), ...words],
        environment: {
          ...{ HTTP_PROXY: address, http_proxy: address, ALL_PROXY: address },
          ...{ NO_PROXY: "", no_proxy: "", NODE_USE_ENV_PROXY: "1" },
          KV_ENDPOINTS: `127.0.0.1:${port}`,
        },
      });
      const { code } = await child.endsWithin(commandMs);
      assert.equal([code, child.stdout], [0, says], child.stderr);
    }
    assert.equal(asked, []);
  });
}

scenario("a lock is held while a command runs, and given back however that ends", async (scope) => {
  const { store, run } = await ask(scope, []);
  const isHeld = async (): Promise<boolean> => {
    const answer = await store.sessions.lockHolder("a");
    return answer.ok && answer.holder !== null;
  };
  const script = "trap 'echo told; exit 5' TERM; echo runs; while :; do sleep 0.05; done";
  const told = run(["lock", "acquire", "a", "--", "sh", "-c", script]);
  await told.says(/runs/, { within: commandMs });
  assert.ok(await isHeld());
  const waiting = run(["lock", "acquire", "a", "--wait", "1m", "--", "echo", "never"]);
  const waiters = async (): Promise<number> => {
    const answer = await store.sessions.lockHolder("a");
    return answer.ok ? answer.waiting : 0;
  };
  await until("one waits", commandMs, async () => (await waiters()) === 1);
  waiting.signal("SIGINT");
  assert.is((await waiting.endsWithin(commandMs)).code, 130);
  await until("nobody waits", commandMs, async () => (await waiters()) === 0);
  assert.is(waiting.stdout, "");
  told.signal("SIGTERM");
  assert.is((await told.endsWithin(commandMs)).code, 5);
  assert.match(told.stdout, /told/);
  assert.not(await isHeld());
});

scenario("a command is ended where its lock is lost", async (scope) => {
  const { store, run } = await ask(scope, []);
  const child = run([
    "lock",
    "acquire",
    "a",
    "--ttl",
    "300ms",
    "--",
    "sh",
    "-c",
    "echo runs; exec sleep 9",
  ]);
  await child.says(/runs/, { within: commandMs });
  const held = await store.sessions.lockHolder("a");
  assert.ok(held.ok && held.holder !== null);
  assert.ok((await store.sessions.revokeLease(held.holder.lease ?? 0)).ok);
  assert.is((await child.endsWithin(commandMs)).code, 3);
  assert.match(child.stderr, /is lost.*the command is stopped/);
});

test.run();

/** `--keyspace`, `KV_KEYSPACE` and `use`, with a keyspace that only one of three nodes has. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { outcomeAt } from "./keyspaces.ts";
import { whyNoTerminal } from "./process.ts";
import { scenario, shared } from "./scope.ts";

const noTerminal = whyNoTerminal();

const cluster = shared(async (scope) => {
  const all = await Cluster.prepare(scope);
  for (const node of all.nodes) {
    const input = node.id === 1 && noTerminal === null ? "terminal" : "none";
    node.start({ input, flags: ["--zone", `z${node.id}`] });
  }
  await all.whole();
  assert.match(await outcomeAt(scope, all, "keyspace create mail --replicas 1 --zones z3"), /^0 /);
  return all;
});

scenario("commands about data use the keyspace, and leave default empty", async (scope) => {
  const kv = (line: string, more: Record<string, string> = {}) =>
    outcomeAt(scope, cluster(), line, { KV_KEYSPACE: "mail", ...more });
  const answers = await Promise.all([
    kv("put a 1 --keyspace mail", { KV_KEYSPACE: "other" }),
    kv("import", { input: '{"key":"ab","value":"2"}\n' }),
    kv("job add q work"),
    kv("bench --duration 0.2 --clients 1 --keys 1 --reads 0"),
  ]);
  for (const answer of answers) assert.match(answer, /^0 /, answers.join("\n"));
  const [exported, job, held, shell, members] = await Promise.all([
    kv("export a"),
    kv("job take q -- cat"),
    kv(`lock acquire l -- ${commandLineOf("executable").join(" ")} lock show l`),
    kv("shell", { input: "use\ncount bench\nuse default\ncount\n" }),
    kv("member list"),
  ]);
  assert.match(exported, /^0 \{"key":"a",.*\n\{"key":"ab",/);
  assert.is(job, "0 work");
  assert.match(held, /^0 .*token/);
  assert.is(shell, "0 keyspace mail\n1\nkeyspace default\n0\n");
  assert.match(members, /^0 member/);
  assert.match(await kv("compact"), /^0 node 3: /);
  const [first, ...others] = cluster().nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const compact = (...at: unknown[]) => kv(`compact --keyspace default --endpoints ${at.join()}`);
  assert.match(await compact(first), /^1 node 1: [^]*the history stays on nodes 2, 3/);
  assert.match(await compact(first, ...others), /^0 node 1: .*\nnode 2: .*\nnode 3: /);
});

scenario("a command under a lock or a job does not fall back to `default`", async (scope) => {
  const kv = (line: string) => outcomeAt(scope, cluster(), line);
  const inner = `${commandLineOf("executable").join(" ")} put inner 1`;
  const under = (keyspace: string, line: string) =>
    kv(`lock acquire outer --keyspace ${keyspace} -- ${line}`);
  const advice = /^2 kv: .*add --keyspace mail, or --keyspace default/;
  await kv("job add outer work --keyspace mail");
  assert.match(await kv(`job take outer --keyspace mail -- ${inner}`), advice);
  assert.match(await under("mail", inner), advice);
  assert.match(await kv("get inner"), /^1 /);
  assert.match(await under("mail", `${inner} --keyspace mail`), /^0 created/);
  assert.match(await under("mail", `env KV_KEYSPACE=default ${inner}`), /^0 created/);
  assert.match(await under("default", inner), /^0 replaced/);
  assert.is(await kv("del inner").then((text) => text[0]), "0");
});

scenario("an unknown keyspace is one line and exit code 2", async (scope) => {
  const lines = ["get a", "getdel a", "put a 1", "watch a", "export", "import", "bench", "shell"];
  for (const line of [...lines, "compact", "lock acquire l -- true", "job take q -- true"]) {
    const answer = await outcomeAt(scope, cluster(), line, { KV_KEYSPACE: "male" });
    assert.match(answer, /^2 kv: .*no keyspace.*male.*\n$/, `${line}: ${answer}`);
  }
});

scenario("the prompt of a node without a replica uses the keyspace", async (scope) => {
  if (noTerminal !== null) return skipped(noTerminal);
  const { process: node } = cluster().node(1);
  const type = (line: string, answer: RegExp): Promise<string> => {
    const from = node.stdout.length;
    node.write(`${line}\r`);
    return node.says(answer, { from, within: formationMs });
  };
  await type("use mail", /kv\[1 \w+\] mail> /);
  await type("use male", /error: .*male/);
  const created = await type("put typed 1", /created, revision \d+\s/);
  assert.is(await outcomeAt(scope, cluster(), "get typed --keyspace mail"), "0 1");
  await type(`watch typed --since ${Number(/\d+/.exec(created)) - 1}`, /put +typed/);
  node.write("\x03");
  await type("member list", /3 members/);
  await type("use default", /keyspace default/);
  await type("get typed", /not found/);
});

scenario(
  "a token can use a keyspace in which it has some keys, and no other one",
  async (scope) => {
    const tokenOf = async (words: string, more = {}): Promise<string> =>
      /^0 (\S+)/.exec(await outcomeAt(scope, cluster(), `token create ${words}`, more))?.[1] ?? "";
    const admin = { KV_TOKEN: await tokenOf("root --admin") };
    const KV_TOKEN = await tokenOf("web --keyspace mail --write cart/", admin);
    const input = "use mail\nput cart/1 x\nuse male\nput cart/2 x\n";
    const answer = await outcomeAt(scope, cluster(), "shell", { KV_TOKEN, input });
    assert.match(answer, /^1 keyspace mail\ncreated, .*\nerror: .*male.*\nno further line .*\n$/);
  },
);

test.run();

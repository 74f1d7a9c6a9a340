/** Each program in `examples/` does what it says, on a cluster of Node, Bun and Deno. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { manualPages } from "../style/manual.ts";
import { Cluster, formationMs, type ClusterNode } from "./cluster.ts";
import { root } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const runtimes = [["node"], ["bun"], ["deno", "run", "-A"]] as const;

interface Member {
  readonly node: ClusterNode;
  readonly process: KvProcess;
}

/** The program on three nodes, one on each runtime. */
async function start(scope: Scope, name: string): Promise<readonly [Member, Member, Member]> {
  const cluster = await Cluster.prepare(scope);
  const flags = ["--data-dir", cluster.dataDirectory, "--cluster", cluster.spec];
  const memberOf = (id: 1 | 2 | 3): Member => {
    const [runtime, ...words] = runtimes[id - 1] ?? runtimes[0];
    const process = new KvProcess(scope, {
      name: `${name} on ${runtime}`,
      command: [
        ...[join(root, "node_modules/.bin", runtime), ...words, `examples/${name}.ts`],
        ...[id === 1 ? "-nodeid" : "--nodeid", String(id), "--no-repl", ...flags],
      ],
      directory: root,
    });
    return { node: cluster.node(id), process };
  };
  const members = [memberOf(1), memberOf(2), memberOf(3)] as const;
  await until(`${name} is ready`, formationMs, async () => {
    assert.ok(members.every(({ process }) => process.isRunning));
    return (await Promise.all(members.map(({ node }) => node.isReady()))).every(Boolean);
  });
  return members;
}

async function call({ node }: Member, path: string, ...args: unknown[]): Promise<unknown> {
  const answer = await node.ask("POST", `/v1/objects/${path}`, {
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(args),
  });
  return answer.status === 200 ? JSON.parse(answer.text) : `${answer.status} ${answer.text}`;
}

const printed = (members: readonly Member[], text: RegExp): Promise<unknown> =>
  until(`a node prints ${text}`, formationMs, () =>
    members.some(({ process }) => text.test(process.stdout)),
  );

scenario("counter, whose leader is killed under load", async (scope) => {
  const members = await start(scope, "counter");
  const [first, second] = members;
  assert.is(await call(first, "counter/visits/add"), 1);
  assert.is(await call(second, "counter/visits/add", 5), 6);
  const { leaderId } = await first.node.status();
  const [leader = first, ...others] = members.toSorted(
    (a, b) => Number(b.node.id === leaderId) - Number(a.node.id === leaderId),
  );
  const results: unknown[] = [];
  const callers = others.map(async (member) => {
    for (let nth = 0; nth < 50; nth++) results.push(await call(member, "counter/visits/add"));
  });
  await until("both have begun", formationMs, () => results.length > 10);
  await Promise.all([leader.process.kill(), ...callers]);
  assert.equal(
    results.sort((a, b) => Number(a) - Number(b)),
    Array.from({ length: 100 }, (_, at) => at + 7),
    "every call has counted once",
  );
});

scenario("echo", async (scope) => {
  const members = await start(scope, "echo");
  await until("all nodes have heard it", formationMs, async () => {
    // A node hears what is said after its program has begun to listen.
    await call(members[0], "echo/wall/say", "hello");
    return members.every(({ node: { id }, process }) =>
      process.stdout.includes(`node ${id} heard wall say: hello\n`),
    );
  });
});

scenario("election", async (scope) => {
  const members = await start(scope, "election");
  await printed(members, /^node \d is master, version \d+$/m);
  const master = members.find(({ process }) => process.stdout !== "");
  await master?.process.kill();
  await printed(
    members.filter((member) => member !== master),
    /is master/,
  );
});

scenario("shop", async (scope) => {
  const [first, second, third] = await start(scope, "shop");
  assert.is(await call(first, "cart/ada/add", "apple", 30, 2), 60);
  assert.match(
    (await call(second, "cart/ada/remove", "plum")) as string,
    /^409 .*there is no plum in it/,
  );
  assert.is(await call(second, "cart/ada/pay", 60), "paid");
  const lines = [["apple", { cents: 30, count: 2 }]];
  assert.equal(await call(third, "cart/ada/show"), { cents: 60, isPaid: true, lines });
});

scenario("chat", async (scope) => {
  const members = await start(scope, "chat");
  await printed(members, /^ada: is the room open\?$/m);
  assert.is(await call(members[1], "room/lobby/say", "bob", "yes"), 2);
});

scenario("mail", async (scope) => {
  const members = await start(scope, "mail");
  assert.is(await call(members[2], "order/7/place", "ada@example.org"), "placed");
  await printed(
    members,
    /^node \d sends \{"order":"7","to":"ada@example\.org","text":"Order 7 is on its way\."\}$/m,
  );
});

scenario("seats", async (scope) => {
  const [first, second, third] = await start(scope, "seats");
  await call(first, "show/hamlet/hold", "A1", "ada");
  assert.match(String(await call(second, "show/hamlet/hold", "A1", "bob")), /^409 .*"taken"/);
  assert.match(String(await call(second, "show/hamlet/hold", "A2", 7)), /^400 .*"args\[1\]"/);
  await call(second, "show/hamlet/hold", "A2", "bob", 200);
  await call(third, "show/hamlet/buy", "A1", "ada");
  const seats = async () => JSON.stringify(await call(third, "show/hamlet/seats"));
  await until("the hold has ended", formationMs, async () => !(await seats()).includes("bob"));
  assert.is(await seats(), JSON.stringify([["A1", { user: "ada", isSold: true }]]));
});

scenario("transfers", async (scope) => {
  const [first, second, third] = await start(scope, "transfers");
  assert.is(await call(first, "account/ada/deposit", 100), 100);
  assert.is(await call(second, "account/ada/transfer", "bob", 30), 70);
  assert.match(String(await call(second, "account/ada/transfer", "bob", 71)), /^409 .*too_little/);
  assert.match(String(await call(second, "account/ada/transfer", "a/b", 1)), /^400 /);
  await until("the money has arrived", formationMs, async () => {
    return (await call(third, "account/bob/balance")) === 30;
  });
  assert.is(await call(third, "account/ada/balance"), 70);
});

scenario("a service reads the variables of flags without a value", async (scope) => {
  const shop = new KvProcess(scope, {
    name: "shop",
    command: [join(root, "node_modules/.bin/bun"), "examples/shop.ts"],
    directory: root,
    environment: { KV_BOOTSTRAP: "perhaps" },
  });
  await shop.ended;
  assert.match(shop.stderr, "KV_BOOTSTRAP=perhaps is not 1 or 0");
});

test("the manual begins with the counter", () => {
  const [, code = ""] = readFileSync(join(root, "examples/counter.ts"), "utf8").split("*/\n\n");
  const page = manualPages().find(({ path }) => path === "docs/objects/services.md");
  assert.ok(page?.text.includes(`\`\`\`typescript\n// counter.ts\n${code}\`\`\``));
  const [, partitioned = ""] = readFileSync(
    join(root, "examples/partitioned-counter.ts"),
    "utf8",
  ).split("*/\n\n");
  const lastLine = /```typescript\n(if \(import.*\n)```/.exec(page?.text ?? "")?.[1] ?? "";
  assert.is(partitioned, code.replace(/^if \(import.*\n/m, lastLine), "only the last line differs");
});

test.run();

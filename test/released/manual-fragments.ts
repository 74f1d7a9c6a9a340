/** Programs around those examples of the manual of 2.0.0 that are parts of a program, or that need another file or runtime. */

import { join } from "node:path";
import { root } from "../e2e/executable.ts";

export interface FragmentProgram {
  readonly code: string;
  /** All lines of its output. Null for a file that other programs import. */
  readonly prints: readonly string[] | null;
  /**
   * The nodes at `localhost:8001` and the following ports. Default: the program serves, and is the only node.
   * `built-in`: the program is node 1 of the built-in cluster. `running`: the program is a client.
   */
  readonly cluster?: "built-in" | "running";
  /** Default: Node.js. */
  readonly command?: readonly string[];
  /** Runs the program with Python, and with the packages in this file. */
  readonly requirements?: string;
}

const client = `import { connect } from "kv/client";`;
const service = `import { object, serve } from "kv/service";`;
const single = `
import { startNode } from "kv/node";
const node = await startNode({ single: true });`;
const deno = ["deno", "run", "-A", "--unstable-kv"];

/** A call that creates a keyspace with two shards as soon as the node runs. */
const createKeyspace = (name: string): string => `kv.request({
  method: "POST",
  path: "/v1/keyspaces",
  headers: { "Content-Type": "application/json" },
  body: JSON.stringify({ name: "${name}", replicas: 1, shards: 2 }),
}, { idempotencyKey: false })`;

/** Prints a result as soon as it is not zero. */
const untilDone = (call: string): string => `
let result;
while (!(result = await ${call}));
console.log(result);`;

/** By file name. `example` returns the code of an example by its name. */
export function fragmentPrograms(
  example: (name: string) => string,
): Record<string, FragmentProgram> {
  const counter = `import { serve } from "kv/service";\nimport { counter } from "./counter.ts";`;
  const outside = `${client}\nconst kv = connect("localhost:8001", { timeout: "1m" });`;
  return {
    "counter.ts": { code: example("services-typescript-1"), prints: null },
    "counter-service.ts": {
      code: `${outside}
        ${example("services-typescript-1")}
        console.log(await kv.remote(counter, "visits").add());`,
      prints: ["1"],
    },
    "counter-changes.ts": {
      code: `${counter}
        ${example("services-typescript-2")}
        setInterval(() => void service.get(counter, crypto.randomUUID()).add(7), 100);
        {
          const console = { log(_id: string, value: number) { globalThis.console.log(value); process.exit(); } };
          ${example("services-typescript-6")}
        }`,
      prints: ["5", "7"],
    },
    "counter-flags.ts": {
      code: `${counter}
        ${example("services-typescript-3")}
        console.log(port, await service.get(counter, "visits").add());`,
      prints: ["3000 1"],
    },
    "counter-keyspace.ts": {
      code: `${counter}
        ${outside}
        const created = ${createKeyspace("counters")};
        ${example("services-typescript-4")}
        await created;
        console.log(await kv.keyspace("counters").remote(counter, "visits").add());`,
      prints: ["1"],
    },
    "pages.ts": {
      code: `${service}
        const book = object("book", {}, {
          add: ({ rows }, key: string) => rows.set(key, 1),
          ${example("services-typescript-5")}
        });
        const one = (await serve([book])).get(book, "one");
        for (const key of ["a", "b"]) await one.add(key);
        console.log(JSON.stringify([await one.page(), await one.page("a")]));`,
      prints: ['[[["a",1],["b",1]],[["b",1]]]'],
    },
    "purse.ts": {
      code: `${service}
        ${example("new-code-typescript-1")}
        const { kv } = await serve([purse]);
        await kv.put("purse/ada", '{"euros":2}');
        console.log(await kv.remote(purse, "ada").add(1));`,
      prints: ["201"],
    },
    "transfers.ts": {
      code: `${outside}
        ${example("messages-typescript-1")}
        await kv.remote(account, "ada").deposit(100);
        console.log(await kv.remote(account, "ada").transfer("bob", 30));
        ${untilDone('kv.remote(account, "bob").balance()')}`,
      prints: ["70", "30"],
    },
    "closed-account.ts": {
      code: `${service}
        const account = object("account", { cents: 0, isClosed: true }, {
          deposit: ({ state }, cents: number) => (state.cents += cents),
          ${example("messages-typescript-2")}
        });
        const { kv } = await serve([account]);
        await kv.remote(account, "bob").receive("ada", 30);
        ${untilDone('kv.remote(account, "ada").deposit(0)')}`,
      prints: ["30"],
    },
    "mail.ts": {
      code: `${outside}
        void kv.remote<typeof order>("order", "7").place("ada@example.org");
        ${example("messages-typescript-3")}`,
      prints: ['node 1 sends {"order":"7","to":"ada@example.org","text":"Order 7 is on its way."}'],
    },
    "mail-keyspace.ts": {
      code: `${service}
        const order = object("order", {}, {
          place({ addJob }, address: string) { ${example("messages-typescript-4").split("\n")[0]}
          },
        }, { sendsTo: ["{mail}"] });
        ${outside}
        const created = ${createKeyspace("shop")};
        const service = await serve([order], { keyspace: "shop" });
        await created;
        await service.get(order, "7").place("ada");
        const sendMail = (job: { text(): string }) => console.log(job.text());
        ${example("messages-typescript-4").split("\n")[1]}`,
      prints: ['{"to":"ada"}'],
    },
    "show.ts": { code: example("object-calls-typescript-1"), prints: null },
    "buyer.ts": { code: example("object-calls-typescript-2"), prints: null },
    "script.ts": { code: example("object-calls-typescript-3"), prints: null },
    "shows.ts": {
      code: `import { serve } from "kv/service";
        import { show } from "./show.ts";
        await serve([show]);
        await import("./buyer.ts");
        await import("./script.ts");`,
      prints: ["1", "taken", "1"],
    },
    "story.ts": {
      code: `import { simulate, type Lab } from "kv/testing";
        const test = (name: string, _options: object, run: (context: { signal: AbortSignal }) => Promise<void>) =>
          run(new AbortController()).then(() => console.log(name));
        const story = async (lab: Lab) => void (await lab.kv.put("bid", "1"));
        ${example("testing-typescript-1")}`,
      prints: ["an auction ends"],
    },
    "own-parts.mjs": {
      code: `import { myNetwork, openMyLog } from ${JSON.stringify(join(root, "test/released/own-parts.ts"))};
        ${example("testing-typescript-2")}
        console.log("checked");`,
      prints: ["checked"],
    },
    "embedded.ts": {
      code: `${example("embedding-typescript-1")}\nconsole.log("stopped");`,
      prints: ["stopped"],
      cluster: "built-in",
    },
    "observed.ts": {
      code: `import { startNode } from "kv/node";
        const console = { log(_revision: number, _operation: unknown, keys: unknown) {
          if (String(keys) === "greeting") globalThis.console.log(keys);
        } };
        ${example("embedding-typescript-4")}
        await node.kv.put("greeting", "hello");`,
      prints: ["[ 'greeting' ]"],
      cluster: "built-in",
    },
    "reloaded.ts": {
      code: `${single}
        declare global { var mailWorker: AbortController | undefined; }
        const send = (job: { text(): string }) => console.log(job.text());
        ${example("embedding-typescript-2")}
        await node.kv.jobs("mail").add("to Ada");
        setInterval(() => {}, 60_000);`,
      prints: ["to Ada"],
    },
    "backup.ts": {
      code: `${single}
        import { readFileSync } from "node:fs";
        ${example("embedding-typescript-3")}
        console.log(readFileSync("backup.sqlite").toString("latin1", 0, 6));`,
      prints: ["SQLite"],
    },
    "signal.ts": {
      code: `${single}
        ${example("embedding-typescript-5")}
        process.on("exit", (code) => console.log(code));
        process.kill(process.pid, "SIGTERM");
        setInterval(() => {}, 60_000);`,
      prints: ["0"],
    },
    "proxied.mjs": {
      code: `${client}
        ${example("deployment-js-1").replace("https://kv.example.org", "http://localhost:8001")}
        console.log(await kv.get("nobody"));`,
      prints: ["undefined"],
      cluster: "running",
    },
    "page.jsx": {
      code: `/** @jsxRuntime classic */
        const React = { createElement: (tag, _props, text) => tag + " " + text };
        ${example("client-jsx-1")}
        await kv.put("greeting", "hello");
        console.log(await Page());`,
      prints: ["p hello"],
      cluster: "running",
      command: ["bun"],
    },
    "kv-client.js": { code: 'export * from "kv/client";', prints: null },
    "browser.mjs": {
      code: example("client-html-1").replaceAll(/^<.*\n/gm, ""),
      prints: ["waits", "runs"],
      cluster: "running",
      command: ["node", "--experimental-eventsource"],
    },
    "deno-kv.mjs": {
      code: example("deno-kv-js-1"),
      prints: ["users/ada Ada", "1n"],
      cluster: "running",
      command: deno,
    },
    "deno-package.mjs": { code: example("deno-kv-js-2"), prints: ["true"], cluster: "running" },
    "reply.mjs": {
      code: `${outside}
        const replyIdOfUser = async () => "7";
        ${example("streams-js-1")}
        ${example("streams-js-2")}
        const reply = kv.stream("replies/7");
        await reply.append("It is 42.");
        await reply.close();
        const { createServer } = await import("node:http");
        const server = createServer(async ({ url, headers }, out) => {
          const response = await GET(new Request("http://127.0.0.1" + url, { headers }));
          out.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
        }).listen(0, "127.0.0.1", () => follow("http://127.0.0.1:" + server.address().port, { append: console.log }));`,
      prints: ["It is 42."],
      cluster: "running",
      command: ["node", "--experimental-eventsource"],
    },
    "producer.mjs": { code: example("streams-js-3"), prints: ["{ n: 1 }"], cluster: "running" },
    "readings.py": {
      code: example("streams-python-1"),
      prints: ["{'n': 1}"],
      cluster: "running",
      requirements: join(root, "test/server/domains/streams/e2e/requirements.txt"),
    },
    "payments.py": {
      code: example("languages-python-1"),
      prints: ["250"],
      cluster: "running",
      command: ["python3", "-B", "-u"],
    },
  };
}

/** Each option of the table reaches the stored job, on every way that adds a job. */

import { rejects } from "node:assert";
import * as assert from "uvu/assert";
import { test } from "uvu";
import { object } from "../../../../../client/objects/object.ts";
import { jobOptionsInOrder, type JobOption } from "../../../../../client/wire/job-options.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { LineExecutor } from "../../../../../repl/line-executor.ts";
import { must } from "../../../../../server/base/assert.ts";
import { PromptStore } from "../../../../repl/prompt-store.ts";
import { startWorker } from "./job-scene.ts";

type Options = Readonly<Record<string, unknown>>;

function sampleOf(option: JobOption, queue: string): unknown {
  if (option.kind === "count") return option.max;
  if (option.kind === "choice") return option.choices[0];
  const times = { pause: "1h", duration: "1h", pauses: ["1h"], date: Date.UTC(2_100, 0) };
  return { ...times, contentType: "text/x-a", keys: [`${queue}/a`], name: "a" }[option.kind];
}

/** The options that an option needs. */
const needed: Readonly<Record<string, Options>> = {
  idUntil: { id: "a" },
  groupMax: { group: "a" },
};

const queueOf = (way: string, at: number): string => `${way.replaceAll(" ", "-")}-${at}`;

const sender = object(
  "sender",
  {},
  {
    add: ({ addJob }, queue: string, options: Options) => addJob(queue, "v", options),
  },
  { sendsTo: Array.from({ length: 40 }, (_, at) => queueOf("a method", at)) },
);

const post = (lab: Lab, path: string, body: unknown, method: "POST" | "PUT" = "POST") =>
  lab.kv.request({
    method,
    path,
    headers: { "Content-Type": "application/json" },
    body: body instanceof Uint8Array || typeof body === "string" ? body : JSON.stringify(body),
  });

/** Sends the request that the prompt makes of `line`. */
async function command(lab: Lab, line: string): Promise<void> {
  const store = new PromptStore();
  const send = store.send.bind(store);
  store.send = async (request, options) => {
    await post(lab, request.path, request.body, request.method as "POST" | "PUT");
    return send(request, options);
  };
  const { text } = await new LineExecutor(store, () => 0).execute(line, { columns: null });
  assert.match(text ?? "", /added|scheduled/);
}

const flagsOf = (options: Options): string =>
  Object.entries(options)
    .map(([name, value]) => `--${name.replace(/[A-Z]/g, "-$&").toLowerCase()} ${String(value)}`)
    .join(" ");

const transaction = (queue: string, options: Options) => ({
  then: [{ op: "addJob", queue, value: "v", ...options }],
});

interface Way {
  readonly add: (lab: Lab, queue: string, options: Options) => Promise<unknown>;
  /** Default: all options. */
  readonly takes?: (option: JobOption) => unknown;
}

const ways: Readonly<Record<string, Way>> = {
  add: { add: ({ kv }, queue, options) => kv.jobs(queue).add("v", options) },
  with: {
    takes: ({ name }) => name !== "id",
    add: ({ kv }, queue, { id, ...defaults }) =>
      kv.transact((tx) => tx.add(kv.jobs(queue).with(defaults), "v", { id } as never)),
  },
  "tx.add": {
    add: ({ kv }, queue, options) => kv.transact((tx) => tx.add(kv.jobs(queue), "v", options)),
  },
  "the operation addJob": {
    add: ({ kv }, queue, options) =>
      kv
        .txn()
        .do({ op: "addJob", queue, value: "v", ...options })
        .commit(),
  },
  "a child": {
    takes: ({ isNotOfChildren }) => !isNotOfChildren,
    async add({ kv }, queue, options) {
      const parents = kv.jobs(`parents of ${queue}`);
      await parents.add("");
      startWorker(parents, (job) => job.children("all", kv.jobs(queue), ["v"], options));
    },
  },
  "a method": { add: (lab, queue, options) => lab.get(sender, "a").add(queue, options) },
  "a schedule": {
    takes: ({ isOfSchedules }) => isOfSchedules,
    add: ({ kv }, queue, options) => kv.jobs(queue).schedule("s", { every: "100ms" }, "v", options),
  },
  HTTP: {
    add: (lab, queue, options) => post(lab, `/v1/jobs/${queue}`, { value: "v", ...options }),
  },
  "a batch": {
    add: (lab, queue, options) =>
      post(lab, `/v1/jobs/${queue}/add`, { jobs: [{ value: "v", ...options }] }),
  },
  "a transaction": {
    add: (lab, queue, options) => post(lab, "/v1/txn", transaction(queue, options)),
  },
  "the command txn": {
    add: (lab, queue, options) =>
      command(lab, `txn ${JSON.stringify(transaction(queue, options))}`),
  },
  "the command job add": {
    takes: ({ name }) => name !== "contentType" && name !== "keysIfFailed",
    add: (lab, queue, options) => command(lab, `job add ${queue} v ${flagsOf(options)}`),
  },
  "the command job schedule": {
    takes: ({ help, isOfSchedules }) => help !== undefined && isOfSchedules,
    add: (lab, queue, options) =>
      command(lab, `job schedule ${queue} s v --every 100ms ${flagsOf(options)}`),
  },
};

/** The first job of the queue, without the parts that differ between two equal jobs. */
async function storedJob(lab: Lab, queue: string): Promise<string> {
  const jobs = lab.kv.jobs(queue);
  const all = async (state: "due" | "delayed" | "taken") => Array.fromAsync(jobs.list(state));
  // A child comes later, and a schedule adds its job only when a worker asks.
  if ((await all("delayed")).length === 0) await jobs.take({ wait: "200ms", ttl: "1h" });
  const [info] = [...(await all("taken")), ...(await all("delayed"))];
  const { state, priority, contentType } = must(info, `${queue} has a job`);
  const rows = await Array.fromAsync(lab.kv.list({ prefix: `${queue}/due/` }));
  const row = rows.find(({ key }) => !key.includes("/_s."));
  const {
    id: _id,
    parent: _parent,
    scheduledMs: _ms,
    ...stored
  } = JSON.parse(row?.text() ?? "") as Options;
  return JSON.stringify({ state, priority, contentType, stored });
}

test("each option changes the stored job, on every way", () =>
  simulate({ objects: [sender], nodes: 1, seeds: 1 }, async (lab) => {
    const ignored: string[] = [];
    const check = async ([way, { add, takes = () => true }]: [string, Way]) => {
      let count = 0;
      const added = async (optionsIn: (queue: string) => Options): Promise<string> => {
        const queue = queueOf(way, count++);
        await add(lab, queue, optionsIn(queue));
        return storedJob(lab, queue);
      };
      const plain = await added(() => ({}));
      assert.is(await added(() => ({})), plain, way);
      for (const option of jobOptionsInOrder().filter(takes)) {
        const { name } = option;
        const others = needed[name];
        const without = others === undefined ? plain : await added(() => others);
        const job = await added((queue) => ({ ...others, [name]: sampleOf(option, queue) }));
        if (job === without) ignored.push(`${way} ignores ${name}`);
      }
    };
    await Promise.all(Object.entries(ways).map(check));
    for (const [way, { add }] of Object.entries(ways)) {
      if (/command|child/.test(way)) continue;
      const both = add(lab, queueOf(way, 39), { keep: "1h", keepResult: "1h" });
      await rejects(both, /are the same option/, way);
    }
    assert.equal(ignored, []);
  }));

test.run();

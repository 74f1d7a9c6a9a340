/** Parallel steps share a transaction (`client/jobs/step-store.ts`). The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ResumableJob, StepTransaction } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { Quota } from "../../../../../../server/replica/loop/space/quota.ts";
import { refusal, relayedClient, type ClientRelay } from "../../../../../lab/relayed-client.ts";
import { story } from "../job-scene.ts";
import { deployment, long } from "./deployment.ts";
import { recordsOf } from "./record-traffic.ts";

interface Fan {
  /** One letter for each step. */
  readonly names: string;
  readonly run?: (name: string, tx: StepTransaction) => unknown;
  readonly relay?: ClientRelay;
  readonly sharesRequests?: boolean;
  readonly onBegin?: () => void;
}

/** Checks that two runs see the results in their stored order. Resolves to that order, and to the steps of each request. */
async function runFan(lab: Lab, { names, run, relay, sharesRequests = false, onBegin }: Fan) {
  const [sent, seen]: [string[], string[]] = [[], []];
  const noting: ClientRelay = (request, send) => {
    const steps = recordsOf(request).filter(({ kind }) => kind === "step");
    if (steps.length > 0) sent.push(steps.map(({ name }) => name).join(""));
    return relay?.(request, send) ?? send();
  };
  const { jobs, deploy, waits, end } = await deployment(lab);
  const handler = async (job: ResumableJob): Promise<string> => {
    onBegin?.();
    let order = "";
    const step = async (name: string): Promise<void> => {
      await job.step(name, (tx) => run?.(name, tx) as string);
      order += name;
    };
    await Promise.allSettled(Array.from(names, step));
    seen.push(order);
    await job.waitFor("go", long);
    return "done";
  };
  await deploy(handler, relayedClient(lab, noting, { sharesRequests }).kv);
  await waits("go");
  const { bytes } = await lab.kv.request({ method: "GET", path: "/v1/jobs/q/steps?id=j" });
  const { records } = JSON.parse(new TextDecoder().decode(bytes)) as {
    records: { kind: string; name: string }[];
  };
  const stored = records.flatMap(({ kind, name }) => (kind === "step" ? name : [])).join("");
  await jobs.signal("j", "go");
  assert.equal([await end(), seen], ["done", [stored, stored]]);
  return { stored, sent: sent.join(" ") };
}

for (const sharesRequests of [false, true])
  story(`parallel steps are one request, with sharesRequests: ${sharesRequests}`, async (lab) => {
    const relay: ClientRelay = ({ path }, send) =>
      path.includes("/batch") ? refusal(404, "not_found") : send();
    const { sent } = await runFan(lab, { names: "jihgfedcba", relay, sharesRequests });
    assert.is(sent, "jihgfedcba");
  });

story("a transaction has room for the writes of its first step, and 63 more steps", async (lab) => {
  const names = String.fromCharCode(...Array.from({ length: 130 }, (_, at) => 0x100 + at));
  const run: Fan["run"] = (name, tx) => {
    const count = name === names[0] ? 32 : name === names[64] ? 63 : 0;
    for (let at = 0; at < count; at++) tx.do({ op: "addJob", queue: "other", value: "" });
  };
  const { stored, sent } = await runFan(lab, { names, run });
  assert.equal([stored, sent.split(" ").map(({ length }) => length)], [names, [64, 1, 64, 1]]);
});

story("large results get requests of their own", async (lab) => {
  const run: Fan["run"] = (name) => "x".repeat("cd".includes(name) ? 200_000 : 20_000);
  assert.is((await runFan(lab, { names: "abcdefgh", run })).sent, "ab c d efg h");
});

story("a step with writes or conditions follows no other step", async (lab) => {
  const run: Fan["run"] = (name, tx) => {
    if ("bd".includes(name)) tx.when({ key: "seat", exists: false });
    if ("bdf".includes(name)) tx.do({ op: "incr", key: "seat" });
  };
  const { stored, sent } = await runFan(lab, { names: "abcdef", run });
  assert.match(sent, /^a bc de e f d/);
  assert.equal([stored, (await lab.kv.get("seat"))?.text()], ["abcef", "2"]);
});

story("a step whose write is rejected fails alone", async (lab) => {
  await lab.kv.put("count", "0");
  const run: Fan["run"] = (name, tx) =>
    name === "a" && tx.do({ op: "incr", key: "count", by: 2, max: 1 });
  assert.equal(await runFan(lab, { names: "abc", run }), { stored: "bc", sent: "abc a b c" });
});

story("the steps before one that exceeds the space of its job are stored", async (lab) => {
  const { deploy, end } = await deployment(lab);
  await deploy(async (job) => {
    for (const name of "wxyz") await job.step(name, () => "x".repeat(255_000));
    await Promise.all(Array.from("ab", (name) => job.step(name, () => "x".repeat(20_000))));
  });
  assert.match(String(await end()), "would have more than");
  const { bytes } = await lab.kv.request({ method: "GET", path: "/v1/jobs/q/steps?id=j" });
  const names = new TextDecoder().decode(bytes).match(/(?<="name":")./g);
  assert.is(names?.join(""), "wxyza");
});

story("parallel steps share a request above the quota", async (lab) => {
  const bytes = Object.getOwnPropertyDescriptor(Quota.prototype, "bytes") ?? {};
  // The cluster of a story has no option for a quota.
  const onBegin = () => Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
  try {
    assert.is((await runFan(lab, { names: "abc", onBegin })).sent, "abc");
  } finally {
    Object.defineProperty(Quota.prototype, "bytes", bytes);
  }
});

story("after nodes have rejected several records, the run sends each one alone", async (lab) => {
  const relay: ClientRelay = (request, send) =>
    recordsOf(request).length > 1 ? refusal(400, "bad_request", "then") : send();
  const run: Fan["run"] = (name) => ("de".includes(name) ? lab.sleep("1s") : "");
  assert.is((await runFan(lab, { names: "abcde", relay, run })).sent, "abc a b c d e");
});

story("a request that arrives after its steps were sent alone stores each once", async (lab) => {
  let late: (() => Promise<Response>) | undefined;
  const relay: ClientRelay = async (request, send) => {
    const { length } = recordsOf(request);
    if (length === 1) await late?.();
    if (length < 2) return send();
    if (late !== undefined) return refusal(413, "too_large");
    late = send;
    throw new TypeError("the request is delayed");
  };
  const { stored, sent } = await runFan(lab, { names: "abc", relay });
  assert.equal([stored, sent.replaceAll("abc ", "")], ["abc", "a"]);
});

test.run();

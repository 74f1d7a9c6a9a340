/** Jobs and objects in every state, and large folders, for the tests and pictures of the console. No service runs, so they stay as they are. */

import * as assert from "uvu/assert";
import { connect, type Client, type ResumableJob } from "../../client/client.ts";
import { callWrites, type CallPlace, type StoredCall } from "../../client/objects/call-rows.ts";
import type { ClusterNode } from "./cluster.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

const contentType = "application/json";
const minuteMs = 60_000;

export function clientAt(scope: Scope, node: ClusterNode, keyspace = "default"): Client {
  const kv = connect([`127.0.0.1:${node.httpPort}`], { timeout: "1m" });
  scope.onEnd(() => kv.close());
  return kv.keyspace(keyspace);
}

/** Adds a job that fails at its first try. */
export async function addFailedJob(
  kv: Client,
  queue: string,
  value: string | Uint8Array,
): Promise<void> {
  await kv.jobs(queue).add(value, { retry: [], contentType: "text/x-mail" });
  await (await kv.jobs(queue).take({ wait: "10s" }))?.giveBack();
}

async function addJobs(kv: Client, node: ClusterNode, keyspace: string): Promise<void> {
  const mails = kv.jobs("mail/eu");
  await addFailedJob(kv, mails.name, "to <b>Dan</b>");
  await addFailedJob(kv, mails.name, Uint8Array.of(255, 0, 1));
  await mails.add("to Cy");
  // A client would renew the lease.
  await node.ask("POST", `/keyspaces/${keyspace}/v1/jobs/mail%2Feu/take`, {
    headers: { "Content-Type": contentType },
    body: '{"ttl":"10m","wait":"10s"}',
  });
  await mails.add("to Ada");
  await mails.add("to Bob", { delay: "1h" });
  await kv.jobs("{resize}").add('{"picture":7}');
}

async function addObjects(kv: Client): Promise<void> {
  const put = (key: string, value: object) => kv.put(key, JSON.stringify(value), { contentType });
  const call = (place: Omit<CallPlace, "kind">, minutes: number, rest: Omit<StoredCall, "at">) => {
    const after = { at: Date.now() + minutes * minuteMs, ...rest };
    const writes = callWrites(
      { kind: "show", ...place },
      { before: null, after, delayMs: minutes * minuteMs },
    );
    return kv
      .txn()
      .do(...writes)
      .commit();
  };
  const id = "hamlet";
  const failure = {
    isFailed: true,
    attempt: 6,
    error: "Error: the printer is out of paper",
  } as const;
  await Promise.all([
    put("show/hamlet", { sold: 1 }),
    put("show/<b>lear", { sold: 0 }),
    put("account/ada", { cents: 4_150 }),
    kv.put("notes/1", "not an object"),
    ...Array.from({ length: 30 }, (_, at) =>
      put(`show/hamlet/A${at + 10}`, { user: "ada", isSold: at === 0 }),
    ),
    call({ id, type: "alarm", name: "A11" }, 10, { method: "release", args: ["A11"] }),
    call({ id, type: "alarm", name: "A10" }, -5, {
      method: "print",
      args: ["<b>A10</b>"],
      ...failure,
    }),
    call({ id, type: "message", name: "5f2c".repeat(8) }, 1, {
      method: "refund",
      args: ["A12", 40],
      attempt: 2,
      error: "Error: no such payment",
    }),
    call({ id, type: "outgoing", name: "9d41".repeat(8) }, 2, {
      method: "deposit",
      args: [40],
      to: { kind: "account", id: "ada" },
    }),
    call({ id, type: "deletion", name: "" }, 30 * 24 * 60, { method: "", args: [] }),
  ]);
}

/** The queues `mail/eu` and `{resize}`, and the kinds `account` and `show`. */
export async function addJobsAndObjects(
  scope: Scope,
  node: ClusterNode,
  keyspace = "default",
): Promise<Client> {
  const kv = clientAt(scope, node, keyspace);
  await Promise.all([addJobs(kv, node, keyspace), addObjects(kv)]);
  return kv;
}

export interface StuckOrder {
  /** The ids of the children: one has finished, one has failed, and one is due. */
  readonly children: Readonly<Record<"tea" | "cups" | "pot", string>>;
}

/** Adds a job to `{shop}/orders` that has a step with a failed try, and waits for a signal and for a child in `{shop}/parcels`. Some names begin with `markup`. */
export async function addStuckOrder(kv: Client, id: string, markup = ""): Promise<StuckOrder> {
  const [orders, parcels] = [kv.jobs("{shop}/orders"), kv.jobs("{shop}/parcels")];
  await orders.add('{"customer":"Ada","items":["tea","cups","pot"]}', { id, contentType });
  let tries = 0;
  const charge = (): object => {
    if (++tries === 1) throw new Error("the bank is busy");
    return { note: "paid by card ".repeat(20), receipt: `${markup}R-77` };
  };
  const notify = (): never => {
    throw new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") });
  };
  const handler = async (job: ResumableJob): Promise<void> => {
    await job.step(`${markup}charge`, charge, { retry: [1] });
    await job.step("notify", notify, { retry: [] }).catch(() => {});
    await Promise.all([
      job.children("pack", parcels, ["tea", "cups", "pot"]),
      job.waitFor(`${markup}approval`, { timeout: "3d" }),
    ]);
  };
  const worker = orders.work(handler, { onError: () => {} });
  // The pause before the second try of a step is a wait too.
  const waits = () =>
    until("the order waits", 60_000, async () =>
      (await orders.get(id))?.waitsFor?.includes(`${markup}approval`),
    );
  await waits();
  const [tea, cups, pot] = (await Array.fromAsync(parcels.list("due"))).map((job) => job.id);
  assert.ok(tea && cups && pot);
  await (await parcels.take())?.finish({ result: "box of tea" });
  await (await parcels.take())?.fail("out of cups");
  // The end of a child wakes the order, because it might be the signal.
  await waits();
  await worker.stop();
  return { children: { tea, cups, pot } };
}

/** Runs a job of `{shop}/orders` to its end. Its first run fails, and it is refunded after a signal. Some texts begin with `markup`. */
export async function addRefundedOrder(kv: Client, id: string, markup = ""): Promise<void> {
  const [orders, parcels] = [kv.jobs("{shop}/orders"), kv.jobs("{shop}/shipping")];
  const options = { id, contentType, group: `${markup}ada`, keepResult: "1h", retry: [300] };
  await orders.add('{"customer":"Ada","cents":4150}', options);
  let runs = 0;
  const handler = async (job: ResumableJob): Promise<string> => {
    if (++runs === 1) throw new Error(`${markup}the shop is starting`);
    await job.step("charge", () => ({ receipt: "R-77" }));
    await job.children("pack", parcels, ["tea"]);
    await job.waitFor(`${markup}delivery`, { timeout: "3d" });
    await job.step("refund", () => ({ cents: 4_150 }));
    return "refunded";
  };
  const worker = orders.work(handler, { onError: () => {} });
  await (await parcels.take({ wait: "1m" }))?.finish({ result: "box of tea" });
  await until("the order waits", 60_000, async () =>
    (await orders.get(id))?.waitsFor?.includes(`${markup}delivery`),
  );
  await orders.signal(id, `${markup}delivery`, { damaged: `${markup}wet box` });
  await orders.result(id);
  await worker.stop();
}

/** Adds three jobs to a group with a limit of 1. The first one, whose id is `holder`, waits an hour for its next try. */
export async function addHeldUpGroup(
  kv: Client,
  queue: string,
  { group, holder }: { readonly group: string; readonly holder: string },
): Promise<void> {
  const jobs = kv.jobs(queue);
  for (const id of [holder, `${holder} second`, `${holder} third`])
    await jobs.add("ping", { id, group, groupMax: 1 });
  await (await jobs.take())?.giveBack({ delay: "1h", error: "503 Service Unavailable" });
}

/** Makes a token. The first one closes the cluster. */
export async function tokenWith(node: ClusterNode, rights: object): Promise<string> {
  const body = JSON.stringify({ name: "a", rights });
  const headers = { "Content-Type": contentType };
  return String((await node.ask("POST", "/v1/tokens", { headers, body })).json()["token"]);
}

/** Puts empty keys from `000000` on. `count` is a multiple of 125. */
export async function fillFolder(node: ClusterNode, folder: string, count: number): Promise<void> {
  const perRequest = 125;
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) {
      const start = next;
      next += perRequest;
      const puts = Array.from({ length: perRequest }, (_, at) => {
        return ["put", `${folder}${String(start + at).padStart(6, "0")}`, 0];
      });
      const { status } = await node.ask("POST", "/v1/batch", { body: `${JSON.stringify(puts)}\n` });
      assert.is(status, 200);
    }
  };
  await Promise.all(Array.from({ length: 8 }, work));
}

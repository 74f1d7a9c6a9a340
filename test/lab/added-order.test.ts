/** First attempts are taken in the order of the calls of `add`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Jobs } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { story } from "../server/domains/jobs/lab/job-scene.ts";
import { rejection, relayedClient, type ClientRelay } from "./relayed-client.ts";

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);
const mixed = (at: number) =>
  [{ id: `order:${at}` }, {}, { keepResult: "1m" }, { retry: [] }][at % 4];
const dueIn = (jobs: Jobs): Promise<number[]> =>
  Array.fromAsync(jobs.list("due"), (job) => Number(new TextDecoder().decode(job.value)));

for (const [how, count, options] of [
  ["that share requests", 300, { sharesRequests: true }],
  ["with `sharedRequests` and a `fetch` of the program", 300, { sharedRequests: true }],
  ["with requests of their own", 12, {}],
] as const) {
  story(
    `concurrent adds ${how} keep their order, although later requests are faster`,
    async (lab) => {
      let requests = 0;
      const relay: ClientRelay = (_, send) =>
        lab.sleep(Math.max(1, 100 - 10 * requests++)).then(send);
      const jobs = relayedClient(lab, relay, options).kv.jobs("q");
      const valueOf = (at: number): string => String(at).padEnd(at === 5 ? 200_000 : 0);
      await Promise.all(numbers(count).map((at) => jobs.add(valueOf(at), mixed(at))));
      assert.ok(requests <= 12, `${requests} requests`);
      assert.equal(await dueIn(jobs), numbers(count));
    },
  );
}

story("a long burst through a `fetch` of the program keeps its whole order", async (lab) => {
  let requests = 0;
  const relay: ClientRelay = (_, send) => lab.sleep(200 - requests++).then(send);
  const jobs = relayedClient(lab, relay).kv.jobs("q");
  await Promise.all(numbers(100).map((at) => jobs.add(String(at))));
  assert.equal(await dueIn(lab.kv.jobs("q")), numbers(100));
});

story(
  "a rejected add holds up no other one, and a slow add holds up no later caller",
  async (lab) => {
    const relay: ClientRelay = ({ body }, send) =>
      typeof body === "string" && body.includes('"2"') ? lab.sleep("1s").then(send) : send();
    const jobs = relayedClient(lab, relay).kv.jobs("q");
    await Promise.all([rejection(jobs.add("9", { priority: 999 })), jobs.add("0")]);
    await Promise.all([jobs.add("2"), lab.sleep(1).then(() => jobs.add("1"))]);
    assert.equal(await dueIn(jobs), [0, 1, 2]);
  },
);

story("in an outage, the adds that wait fail with the first one", async (lab) => {
  const jobs = relayedClient(lab, () => Promise.reject(new TypeError("down"))).kv.jobs("q");
  const [, second, third] = await Promise.all(numbers(3).map(() => rejection(jobs.add("a"))));
  assert.match(second?.message ?? "", "not sent, because earlier calls had no result");
  assert.equal([third?.outcome, third?.message], ["not_applied", second?.message]);
});

story(
  "adds through each node keep their order, in turn and in batches",
  async (lab) => {
    const through = (at: number) => must(lab.nodes[at % 3], "there are three nodes").kv.jobs("q");
    for (const at of numbers(30)) await through(at).add(String(at), mixed(at));
    for (const from of [30, 40, 50])
      await Promise.all(
        numbers(10).map((at) => through(from).add(String(from + at), mixed(from + at))),
      );
    assert.equal(await dueIn(through(0)), numbers(60));
  },
  3,
);

story("2,000 jobs with one date keep their order", async (lab) => {
  const jobs = relayedClient(lab, undefined, {
    sharesRequests: true,
  }).kv.jobs("q");
  const at = Date.now() - 1_000;
  await Promise.all(numbers(2_000).map((nth) => jobs.add(String(nth), { ...mixed(nth), at })));
  assert.equal(await dueIn(jobs), numbers(2_000));
});

for (const [how, count, options] of [
  ["with requests of their own", 30, {}],
  ["that share requests", 200, { sharesRequests: true }],
] as const) {
  story(`adds ${how} may wait beyond the timeout, and keep their arguments`, async (lab) => {
    const relay: ClientRelay = (_, send) => lab.sleep("400ms").then(send);
    const jobs = relayedClient(lab, relay, { ...options, timeout: "1s" }).kv.jobs("q");
    const [value, reused] = [new Uint8Array(3), { id: 0 }];
    const adds = numbers(count).map((at) => {
      new TextEncoder().encodeInto(String(at).padEnd(3), value);
      reused.id = at;
      return jobs.add(value, reused);
    });
    await Promise.all(adds);
    assert.equal(await dueIn(lab.kv.jobs("q")), numbers(count));
  });

  story(`close rejects the waiting adds ${how} at once`, async (lab) => {
    const { kv } = relayedClient(lab, undefined, options);
    const adds = numbers(2_000).map(() => kv.jobs("q").add("a"));
    const ended = Promise.allSettled(adds);
    await adds[0];
    const closedMs = Date.now();
    kv.close();
    await ended;
    assert.is(Date.now(), closedMs);
    const { code, outcome } = await rejection(must(adds.at(-1), "there are adds"));
    assert.equal([code, outcome], ["aborted", "not_applied"]);
  });
}

story(
  "of racing adds with one id, exactly one adds the job, and a debounced job gets the newest value",
  async (lab) => {
    const clients = [{}, { sharesRequests: true }]
      .map((options) => relayedClient(lab, undefined, options).kv)
      .concat(lab.kv);
    for (const idUntil of ["taken", "ended"] as const) {
      for (const [nth, kv] of clients.entries()) {
        const jobs = kv.jobs(`${idUntil}${nth}`);
        const adds = await Promise.all(
          numbers(12).map((at) => jobs.add(String(at), { id: at % 6, idUntil })),
        );
        assert.ok(adds.every(({ added }, at) => added === at < 6));
        assert.equal(await dueIn(jobs), idUntil === "taken" ? numbers(12).slice(6) : numbers(6));
      }
      const raced = await Promise.all(
        lab.nodes.map(({ kv }, at) => kv.jobs(idUntil).add(String(at), { id: "a", idUntil })),
      );
      const winners = numbers(3).filter((at) => raced[at]?.added);
      const revisions = raced.map(({ revision }) => revision);
      const values =
        idUntil === "taken" ? [revisions.lastIndexOf(Math.max(...revisions))] : winners;
      assert.equal([winners.length, await dueIn(lab.kv.jobs(idUntil))], [1, values]);
    }
  },
  3,
);

for (const [count, length, filler, requestsMax] of [
  [100, 20_000, " ", 8],
  [13, 130_000, " ", 7],
  [13, 60_000, "\u3000", 4],
] as const) {
  story(`${count} adds of ${length} characters share requests in their order`, async (lab) => {
    let requests = 0;
    const relay: ClientRelay = (_, send) =>
      lab.sleep(Math.max(1, 100 - 10 * requests++)).then(send);
    const jobs = relayedClient(lab, relay, { sharedRequests: true }).kv.jobs("q");
    await Promise.all(
      numbers(count).map((at) => jobs.add(String(at).padEnd(length, filler), mixed(at))),
    );
    assert.ok(requests <= requestsMax, `${requests} requests`);
    assert.equal(await dueIn(jobs), numbers(count));
  });
}

story(
  "`sharedRequests` decides how many requests puts need, and is no option of other calls",
  async (lab) => {
    for (const [options, expected] of [
      [{}, 200],
      [{ sharedRequests: true }, 2],
      [{ sharesRequests: true, sharedRequests: false }, 200],
    ] as const) {
      let writes = 0;
      const relay: ClientRelay = ({ body }, send) => {
        if ((body?.length ?? 0) >= 10) writes++;
        return send();
      };
      const { kv, warnings } = relayedClient(lab, relay, options);
      await Promise.all(numbers(200).map((at) => kv.put(`k${at}`, "ten bytes.")));
      assert.equal([writes, warnings], [expected, []]);
    }
    const misplaced = lab.kv.shards({ sharedRequests: true } as object);
    assert.is((await rejection(misplaced)).field, "sharedRequests");
  },
);

for (const options of [{}, { sharesRequests: true }]) {
  story(
    `an aborted add ends at once, and the others keep their order: ${JSON.stringify(options)}`,
    async (lab) => {
      const large = "1".padEnd(200_000);
      const relay: ClientRelay = ({ body }, send) =>
        typeof body === "string" && body.includes(large) ? send() : lab.sleep("1s").then(send);
      const { kv } = relayedClient(lab, relay, { ...options });
      const jobs = kv.jobs("q");
      const aborted = async (signal: AbortSignal) => {
        const beganMs = lab.now;
        const { code, outcome } = await rejection(jobs.add("9", { signal }));
        assert.equal([code, lab.now - beganMs < 500], ["aborted", true]);
        return outcome;
      };
      const [, before, , waiting] = await Promise.all([
        jobs.add("0"),
        aborted(AbortSignal.abort()),
        jobs.add(large),
        aborted(AbortSignal.timeout(100)),
        jobs.add("2", { signal: new AbortController().signal }),
      ]);
      const sent = await rejection(kv.jobs("other").add("9", { signal: AbortSignal.timeout(100) }));
      assert.equal([before, waiting, sent.outcome], ["not_applied", "not_applied", "unknown"]);
      assert.equal(await dueIn(jobs), [0, 1, 2]);
    },
  );
}

test.run();

/** A healthy method runs as it was written: whole, once, and in the context of its caller. */

import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Job } from "../../../../../../client/client.ts";
import { object } from "../../../../../../node/service/service.ts";
import { scenario } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { blockThread, serveAlone } from "../../../../../node/service/lone-service.ts";

const user = new AsyncLocalStorage<string>();
const steps: string[] = [];

const doc = object(
  "doc",
  { seen: [] as (string | null)[] },
  {
    slow({ id }): void {
      steps.push(`begin ${id}`);
      try {
        user.run("admin", () => new AsyncResource("x").runInAsyncScope(() => blockThread(800)));
      } finally {
        steps.push(`end ${id}`);
      }
    },
    save({ state }): string | null {
      const by = user.getStore() ?? null;
      state.seen.push(by);
      user.enterWith("the last method");
      return by;
    },
    later({ alarms, send, id }): void {
      alarms.set("save", { delay: 1 }, "save");
      send(doc, id).save();
    },
    seen: ({ state }) => state.seen,
  },
  { timeout: "1m" },
);

scenario("concurrent slow calls run once each, and to their end", async (scope) => {
  const service = await serveAlone(scope, [doc]);
  const ids = ["a", "b", "c", "d"];
  await Promise.all(ids.map((id) => service.get(doc, id).slow()));
  assert.equal(
    steps,
    ids.flatMap((id) => [`begin ${id}`, `end ${id}`]),
  );
  assert.equal([user.getStore(), await service.get(doc, "a").save()], [undefined, null]);
});

scenario("each call sees the store of its caller, also in every further run", async (scope) => {
  const service = await user.run("the start", () => serveAlone(scope, [doc]));
  const ways = [
    (id: string) => service.get(doc, id).save(),
    (id: string) => service.kv.object(doc, id).save(),
    (id: string) => service.kv.remote<typeof doc>("doc", id).save(),
    async (id: string) => {
      const url = `http://localhost/v1/objects/doc/${id}/save`;
      return (await service.fetch(new Request(url, { method: "POST" }))).json();
    },
  ];
  const names = Array.from({ length: 600 }, (_, at) => `user ${at}`);
  const calls = names.map((name, at) =>
    user.run(name, async () => {
      await service.kv.get("session");
      return ways[at % ways.length]?.(`${at % 3}`);
    }),
  );
  assert.equal(await Promise.all(calls), names);
});

scenario("an alarm, a message and a call over a connection see no store", async (scope) => {
  const service = await user.run("the start", () => serveAlone(scope, [doc]));
  const one = service.get(doc, "a");
  await user.run("ada", () => one.later());
  await user.run("bob", () =>
    until("both have run", 60_000, async () => (await one.seen()).length === 2),
  );
  const [member] = (await service.kv.status()).members;
  await (await fetch(`http://${member?.http}/v1/objects/doc/a/save`, { method: "POST" })).text();
  assert.equal(await one.seen(), [null, null, null]);
});

scenario(
  "each handler sees the store of `work`, whatever the last one has entered",
  async (scope) => {
    const service = await serveAlone(scope, []);
    const outside = connect((await service.kv.status()).members[0]?.http ?? "");
    scope.onEnd(() => outside.close());
    for (const jobs of [service.kv.jobs("mail"), outside.jobs("post")]) {
      for (const name of "abc") await jobs.add(name);
      const [stop, seen] = [new AbortController(), [] as unknown[]];
      const handler = (job: Job): void => {
        if (seen.push(user.getStore()) === 3) stop.abort();
        user.enterWith(job.text());
      };
      await user.run("worker", () => jobs.work(handler, { signal: stop.signal }));
      assert.equal(seen, ["worker", "worker", "worker"]);
    }
  },
);

test.run();

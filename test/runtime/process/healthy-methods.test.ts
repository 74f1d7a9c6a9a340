/** A healthy method runs as it was written: whole, once, and in the context of its caller. */

import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { object } from "../../../node/service/service.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { blockThread, serveAlone } from "../../node/service/lone-service.ts";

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
  { timeout: "1m", earlyEnd: true },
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

scenario("an alarm and a message see no store", async (scope) => {
  const service = await user.run("the start", () => serveAlone(scope, [doc]));
  const one = service.get(doc, "a");
  await user.run("ada", () => one.later());
  await user.run("bob", () =>
    until("both have run", 60_000, async () => (await one.seen()).length === 2),
  );
  assert.equal(await one.seen(), [null, null]);
});

test.run();

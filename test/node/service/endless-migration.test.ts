/** A `migrate` that never returns has the time limit of a method, also when a program only reads the state. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object } from "../../../client/objects/object.ts";
import { serve } from "../../../node/service/service.ts";
import { scenario } from "../../e2e/scope.ts";
import { startMembers } from "../embedded-nodes.ts";
import { limitOnlyEndlessRuns } from "./method-limit.ts";
import { failureLine } from "./scripted-objects.ts";

const purse = object(
  "purse",
  { cents: 0 },
  { get: ({ state }) => state.cents },
  {
    version: 2,
    timeout: "300ms",
    migrate({ euros }: { euros: number }) {
      if (euros < 0) for (;;);
      return { cents: 100 * euros };
    },
  },
);

scenario("an endless migration is ended in a listing and in the changes", async (scope) => {
  let isNextEndless = false;
  limitOnlyEndlessRuns(scope, purse, () => isNextEndless);
  const [service] = (await startMembers(scope, (each) => serve([purse], each))).nodes;
  const { revision } = await service.kv.put("purse/a", '{"euros":3}');
  await service.kv.put("purse/b", '{"euros":-1}');
  for (const states of [
    service.objects(purse).list(),
    service.changes(purse, { since: revision - 1 }),
  ]) {
    assert.equal((await states.next()).value?.state, { cents: 300 });
    isNextEndless = true;
    assert.match(
      await failureLine(states.next()),
      /^internal: purse\.migrate of "purse\/b" did not return within 300 ms/,
    );
    isNextEndless = false;
  }
  assert.is(await service.get(purse, "a").get(), 300);
});

test.run();

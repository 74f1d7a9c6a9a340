/** Faults of every kind, mixed by a seed, under clients whose history must be linearizable. */

import { test } from "uvu";
import { scenario } from "../e2e/scope.ts";
import { seed } from "./form.ts";
import { faultKinds } from "./kinds.ts";
import { playRound } from "./round.ts";

scenario(`faults of every kind, seed ${seed}`, async (scope) => {
  console.log(`seed ${seed}; again with KV_SEED=${seed}`);
  for (const kind of faultKinds) {
    const why = kind.whyNot();
    if (why !== null) console.log(`without ${kind.name}: ${why}`);
  }
  const kinds = faultKinds.filter((kind) => kind.whyNot() === null);
  await playRound(scope, { seed, kinds, tell: console.log });
});

test.run();

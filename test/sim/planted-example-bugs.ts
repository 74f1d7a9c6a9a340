/** Mistakes in the alarms and messages of objects. The stories in `test/lab/examples` have to notice each. */

import type { PlantedBug } from "./planted-bugs.ts";

const runsAgain = {
  file: "client/objects/object-batch.ts",
  find: "    waiting.ran = null;\n    const call = run.reads.call(place);",
  replace: "    const call = run.reads.call(place) ?? waiting.ran;\n    waiting.ran = null;",
};

const opening = "    const receipt = await effect.of(openReceipt(kv, key, options));\n";
const reading = "    ({ call } = await recordAt(kv, first, options));\n";

const bugs: readonly PlantedBug[] = [
  {
    name: "a message that another node has run meanwhile runs again, without shards",
    story: "transfers without shards",
    ...runsAgain,
  },
  {
    name: "a message that another node has run meanwhile runs again, with shards",
    story: "transfers with shards",
    ...runsAgain,
  },
  {
    name: "a delivery that was interrupted stores its message again",
    story: "transfers with shards",
    file: "client/objects/delivery.ts",
    find: "!receipt.isDone && ",
    replace: "",
  },
  {
    name: "a deliverer reads the record before it opens the receipt",
    story: "transfers with shards",
    file: "client/objects/delivery.ts",
    find: opening + reading,
    replace: reading + opening,
  },
  {
    name: "an alarm runs 40 ms early",
    story: "seats with shards",
    file: "client/objects/method-effects.ts",
    find: "{ ...due, method: given.method, args }, delayMs)",
    replace: "{ ...due, at: due.at - 40, method: given.method, args }, delayMs - 40)",
  },
  {
    name: "an alarm is removed without its changes",
    story: "seats without shards",
    file: "client/objects/object-batch.ts",
    find: 'return { called, ...ending({ is: "done" }) };',
    replace: 'return { called: { ...called, rows: new Map() }, ...ending({ is: "done" }) };',
  },
];

export const plantedExampleBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `examples: ${bug.name}`,
  simulator: "examples",
}));

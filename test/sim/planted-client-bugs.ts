/** Mistakes that the client library has had. The simulator in `test/lab/client` has to notice every one. */

import type { PlantedBug } from "./planted-bugs.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "a worker that stops leaves a take that is being answered",
    aim: "workers",
    file: "client/client.ts",
    find: "...call, signal, isUncut: true",
    replace: "...call, signal, isUncut: false",
  },
  {
    name: "a worker that stops drops the job that it has just taken",
    aim: "workers",
    file: "client/jobs/taking.ts",
    find: "  if (!(await gaveBack(port, held))) return held;\n",
    replace: "",
  },
  {
    name: "one lost job ends the worker",
    aim: "late-workers",
    file: "client/jobs/handover.ts",
    find: `if (!KvError.is(error, "not_found")) return { ...job, renewalKey };`,
    replace: `if (!KvError.is(error, "not_found")) return { ...job, renewalKey };\n    throw error;`,
  },
  {
    name: "a mirror goes on in another cluster",
    aim: "new-clusters",
    file: "client/watch/mirror.ts",
    find: "      pin: place.pin,\n",
    replace: "",
  },
  {
    name: "a watch goes on in another cluster",
    aim: "new-clusters",
    file: "client/watch/watch.ts",
    find: "    pin: place.pin,\n    readsShards: true,\n",
    replace: "    readsShards: true,\n",
  },
  {
    name: "a put stores bytes that were written after the call",
    file: "client/values/value-bytes.ts",
    find: "new Uint8Array(valueBytesOf(value))",
    replace: "valueBytesOf(value)",
  },
  {
    name: "a request that waits does not notice a silent node",
    aim: "frozen-nodes",
    file: "client/requests/request-loop.ts",
    find: "this.#probes.attend(url, () => exchange.giveUp())",
    replace: "() => {}",
  },
  {
    name: "a watch does not notice a silent node",
    aim: "frozen-nodes",
    file: "client/requests/request-loop.ts",
    find: "this.#attendStream(url, signal, giveUp);",
    replace: "void 0;",
  },
  {
    name: "a wait is one long request, whose connection may be dead",
    aim: "dead-connections",
    file: "client/requests/long-wait.ts",
    find: "holdMsMax = 10_000;",
    replace: "holdMsMax = 240_000;",
  },
  {
    name: "a method that runs again gets the argument of its last run",
    file: "client/objects/object-run.ts",
    find: "copyOfArguments(checked)",
    replace: "checked",
  },
  {
    name: "a method gets arguments that were changed after the call",
    file: "client/objects/objects-in-use.ts",
    find: "const args = copyOfArguments(given, ",
    replace: "const args = ((same, _) => same)(given, ",
  },
  {
    name: "a call overtakes an earlier one on its key",
    aim: "late-calls",
    file: "client/keys/call-order.ts",
    find: "if (earlier.length > 0) {",
    replace: "if (earlier.length < 0) {",
  },
  {
    name: "puts of one key are in two requests at once",
    aim: "late-calls",
    file: "client/keys/together.ts",
    find: "signal, strand) as Promise<R>;",
    replace: "signal, strand && null) as Promise<R>;",
  },
  {
    name: "a call waits for all its time on a dead connection",
    aim: "dead-connections",
    file: "client/sockets/sockets.ts",
    find: "return this.#connection.wasUsed;",
    replace: "return false;",
  },
];

export const plantedClientBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `client: ${bug.name}`,
  simulator: "client",
}));

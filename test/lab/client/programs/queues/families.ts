/**
 * A parent waits for the results of its children. Their workers share a process, which is killed twice while the children run.
 * So the last attempt of the parent is isolated, and its children have lost a lease.
 *
 * - The parent ends, and its result is the sum of the results of its children.
 */

import { json, type Client } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import type { ClientScene, Program } from "../../scene.ts";

const keepResult = "1h";
const parentRetry = [50, 50];
const childRetry = Array<number>(20).fill(50);

const queueOf = (kv: Client, name: string) => kv.jobs(name, json<number>(), json<number>());

export const jobFamilies: Program = async (scene) => {
  const parents = queueOf(scene.connect(), "parents");
  for (let family = 0; !scene.isOver; family++) {
    const [id, size] = [`family ${family}`, scene.random.pick([1, 3, 6])];
    const add = () => parents.add(size, { id, keepResult, retry: parentRetry });
    while ("error" in (await scene.ending(`adding ${id}`, add())));
    let isEnded = false;
    const ending = scene
      .ending(`the result of ${id}`, parents.result(id), { codes: ["refused"] })
      .finally(() => (isEnded = true));
    for (let kills = 0; kills <= parentRetry.length; kills++) {
      const { kv, begun } = startProcess(scene);
      await scene.until(() => isEnded || (kills < parentRetry.length && begun.size === 2));
      kv[Symbol.dispose]();
      await scene.rest(6_000);
    }
    const ended = await ending;
    if ("value" in ended) claim(ended.value === size, () => `${id} has the sum ${ended.value}`);
    else claim(scene.faults.hasStruck(0), () => `${id} fails without a fault`);
  }
};

/** `begun` has the kinds of handlers that the process has called. */
function startProcess(scene: ClientScene) {
  const kv = scene.connect();
  const children = queueOf(kv, "children");
  const begun = new Set<"parent" | "child">();
  const options = { concurrency: 4, ttl: "2s", onError: () => {} };
  void queueOf(kv, "parents").work(async ({ id, value: size, attemptsLeft, signal }) => {
    begun.add("parent");
    const ids = Array.from({ length: size }, (_, at) => `${id}, child ${at}`);
    for (const each of ids) await children.add(1, { id: each, keepResult, retry: childRetry });
    let sum = 0;
    for (const each of ids) sum += await children.result(each, { signal });
    if (attemptsLeft === 0) scene.coverage.add("a last attempt has waited for other jobs");
    return sum;
  }, options);
  void children.work(async ({ value }) => {
    begun.add("child");
    await scene.sleep(1_500);
    return value;
  }, options);
  return { kv, begun };
}

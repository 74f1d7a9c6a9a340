/** Every reader of an output ends with the whole output or with an error, while workers die, jobs are cancelled and leaders crash. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../../../../client/client.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { startWorker } from "./job-scene.ts";
import { refusal, relayedClient } from "../../../../lab/relayed-client.ts";
import { follower } from "../../streams/lab/stream-scene.ts";

const jobCount = 24;
const whole = [0, 1, 2, 3];

async function story(lab: Lab): Promise<void> {
  const jobs = lab.kv.jobs("q", json<number>());
  const answered = lab.kv.typed(json<true>());
  const startMortal = () => {
    const life = { isDead: false };
    const { kv } = relayedClient(lab, (_, send) =>
      life.isDead ? refusal(503, "no_leader") : send(),
    );
    const worker = startWorker(
      kv.jobs("q"),
      (job) =>
        job.step("answer", async (tx) => {
          const output = await job.output(kv.stream(`reply/${job.id}`));
          for (const n of whole)
            await Promise.all([output.write(n), lab.sleep(400 * lab.random())]);
          if (lab.random() < 0.2) throw new Error("the model has failed");
          tx.put(kv.typed(json<true>()), `answered/${job.id}`, true);
        }),
      { concurrency: 3, ttl: "2s" },
    );
    return { life, worker };
  };
  const workers = [startMortal()];
  const ask = async (id: number) => {
    await lab.sleep(1 + 15_000 * lab.random());
    const output = lab.kv.stream(`reply/${id}`);
    await jobs.add(id, { id, output, retry: id % 2 === 0 ? [] : ["100ms"] });
    const reader = follower(output);
    await lab.sleep(1 + 1_000 * lab.random());
    if (lab.random() < 0.25) await jobs.cancel(id, { running: true });
    const ending = await reader.ended;
    const isAnswered = (await answered.get(`answered/${id}`)) !== undefined;
    assert.is(ending, isAnswered ? "closed" : "not_found", `job ${id}`);
    if (isAnswered) assert.equal(reader.shown, whole);
    return ending;
  };
  const harm = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) {
      await lab.sleep(1 + 3_000 * lab.random());
      for (const { life } of workers) life.isDead = true;
      workers.push(startMortal());
      const { leader } = lab;
      leader.kill();
      await lab.sleep("2s");
      leader.start();
      await lab.sleep("2s");
    }
  };
  const [endings] = await Promise.all([lab.times(jobCount, ask), harm()]);
  assert.equal(new Set(endings), new Set(["closed", "not_found"]));
  for (const { life } of workers) life.isDead = false;
  await Promise.all(workers.map(({ worker }) => worker.stop()));
}

test("an output is closed if its step is stored, and is otherwise deleted", () =>
  simulate({ nodes: 3, seeds: 4 }, story));

test.run();

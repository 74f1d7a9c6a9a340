/** Batches of jobs and transactions with jobs, with any fields: each is executed, or rejected without a change. No job loses one of its two rows. */

import * as assert from "uvu/assert";
import { JobScene } from "../server/domains/jobs/job-scene.ts";
import type { Tape } from "./tape.ts";

const odd: readonly unknown[] = [null, "", "\ud800", "1s", "-1", true, {}, [], [null], ["q/a"]];
const jobFields = ["value", "valueBase64", "contentType", "delay", "retry", "keysIfFailed", "x"];

export async function checkJobBatches(tape: Tape): Promise<void> {
  const scene = new JobScene();
  const known = ["00000000000001-a"];
  const anything = (): unknown => (tape.once(4) ? tape.edge() : tape.pick(odd));
  const mostly = (value: unknown): unknown => (tape.once(12) ? anything() : value);
  const listOf = (draw: () => unknown): unknown =>
    mostly(Array.from({ length: tape.below(tape.once(16) ? 70 : 4) }, () => mostly(draw())));
  const job = () => ({ value: "v", ...(tape.once(6) && { [tape.pick(jobFields)]: anything() }) });
  const addition = () => ({ op: "addJob", queue: tape.once(12) ? anything() : "q", ...job() });
  const tokens = () => listOf(() => tape.pick(known));
  const bodies = {
    add: () => ({ jobs: listOf(job) }),
    next: () => ({ finish: tokens(), take: mostly(tape.below(4)), ttl: mostly("1s") }),
    back: () => ({ tokens: tokens() }),
    txn: () => ({
      if: [{ key: "a", exists: tape.once(2) }],
      then: listOf(addition),
      else: listOf(addition),
    }),
  };
  for (let step = 0; step < 8; step++) {
    const path = tape.pick(["add", "next", "back", "txn"] as const);
    const { writes } = scene.store;
    const { status, json } = await scene.ask(
      "POST",
      path === "txn" ? "/v1/txn" : `q/${path}`,
      bodies[path](),
    );
    if (status >= 300) {
      assert.ok(status === 400 || status === 413, JSON.stringify(json));
      assert.equal([typeof json["field"], scene.store.writes], ["string", writes]);
    }
    known.push(...(JSON.stringify(json).match(/\d{14}(?:\.\d{14})?-\w+/g) ?? []));
    const keys = [...scene.store.rows.keys()];
    const idsOf = (form: RegExp) => keys.flatMap((key) => form.exec(key)?.[1] ?? []).sort();
    assert.equal(idsOf(/^q\/due\/\d+-(.*)/), idsOf(/^q\/job\/(.*)/));
  }
}

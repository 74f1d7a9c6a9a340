/** Writes with idempotency keys of the caller, if their shared request does not simply succeed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type KvError } from "../../client/client.ts";
import { rawAnswer, rawProblem, RawServer, type RawAnswer } from "./raw-server.ts";

const problem = (status: number, code: string, outcome: string) => ({ status, code, outcome });
const full = problem(507, "no_space", "not_applied");
const fullAlone = rawAnswer(507, JSON.stringify(full));
const lost = rawAnswer(504, JSON.stringify(problem(504, "timeout", "unknown")));
const unknownPath = rawProblem(404, "not_found");
const written = rawAnswer(200, "{}", "X-KV-Revision: 7\r\n");

/** Puts `a` and `b`. `batches` answer the shared requests in turn. Alone, `a` succeeds, and `b` finds the disk full. */
async function endingsAfter(...batches: RawAnswer[]) {
  const server = new RawServer(({ line }) => {
    if (line === "POST /v1/batch/requests") return batches.shift() ?? null;
    return line === "PUT /v1/kv/a" ? written : fullAlone;
  });
  const kv = connect(await server.listen(), { discover: false });
  try {
    const endings = ["a", "b"].map((key) =>
      kv.put(key, "v", { idempotencyKey: key }).then(
        ({ revision }) => revision,
        (error: KvError) => `${error.code} ${error.outcome}`,
      ),
    );
    const ended = await Promise.all(endings);
    const keys = server.requests.flatMap(({ headers }) => headers.get("idempotency-key") ?? []);
    return { ended, keys: keys.toSorted() };
  } finally {
    kv.close();
    await server.close();
  }
}

test("a proxy that rejects the batch gets each write alone, with its key", async () => {
  assert.equal(await endingsAfter(unknownPath), {
    ended: [7, "no_space not_applied"],
    keys: ["a", "b"],
  });
});

test("after a try that may have been executed, a write that is rejected alone is unknown", async () => {
  assert.equal((await endingsAfter(lost, unknownPath)).ended, [7, "no_space unknown"]);
});

test("after a try that may have been executed, only a stored failure of an item is certain", async () => {
  const items = [problem(412, "condition_failed", "not_applied"), full];
  const answer = rawAnswer(200, `${JSON.stringify(items)}\n`);
  const unmet = "condition_failed not_applied";
  assert.equal((await endingsAfter(answer)).ended, [unmet, "no_space not_applied"]);
  assert.equal((await endingsAfter(lost, answer)).ended, [unmet, "no_space unknown"]);
});

test.run();

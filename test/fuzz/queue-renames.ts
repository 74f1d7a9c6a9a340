/** `--rename-queue`: any text is accepted or is a usage error, and the opposite rename restores every row. */

import * as assert from "uvu/assert";
import { QueueRenames } from "../../cmd/transfer/queue-renames.ts";
import { UsageError } from "../../node/process/exit.ts";
import type { Tape } from "./tape.ts";

const pieces = ["a", "b", "/", "=", "{", "}", "/failed", "/job/", "/due/", "$&", "\n", "é", "\0"];
const name = "0".repeat(32);
const ofJob = ["job/a", "job/a.done", "job/a.parent", "job/a.steps000"];
const endings = ["due/00000000000001-a", "due/_limit", ...ofJob, `receipt/${name}`];

export function checkQueueRenames(tape: Tape): void {
  const text = (): string =>
    Array.from({ length: (1 + tape.below(5)) % 5 }, () => pieces[tape.below(pieces.length)]).join(
      "",
    );
  let renames: QueueRenames;
  try {
    renames = new QueueRenames([tape.once(8) ? text() : `${text()}=${text()}`]);
  } catch (error) {
    return assert.instance(error, UsageError);
  }
  const [from = "", to = ""] = [...renames.names].flat();
  const end = `${tape.once(2) ? "/failed" : ""}/${endings[tape.below(endings.length)]}`;
  const odd = [null, 1, text(), [null], { queue: 1 }, { queue: from, options: 1 }][tape.below(6)];
  // The keys of a job lie below its queue, which may be the queue of failed jobs.
  const job = { queue: from, keysIfFailed: tape.once(2) ? odd : [`${from}/failed/lost`] };
  const call = { to: tape.once(2) ? odd : { queue: from, options: job } };
  // The value is a state, an outgoing call and a record of children at once.
  const json = { attempt: 0, ...job, ...call, kind: "children", name: text(), at: 0, ids: [] };
  const content = tape.once(4) ? text() : JSON.stringify(json);
  const [plain, outgoing] = [`${from}/plain.txt`, `a///{a/b}/outgoing/${name}`];
  for (const [key, wanted] of [
    [from + end, to + end],
    [plain, plain],
    [outgoing, outgoing],
  ] as const) {
    const value = Buffer.from(key.endsWith(".steps000") ? `${content}\n` : content);
    const move = key === from + end ? "data" : "row";
    const moved = renames[move]({ key, value });
    assert.is(moved.key, wanted);
    if (from.includes("=")) continue;
    const back = new QueueRenames([`${to}=${from}`])[move](moved);
    assert.equal([back.key, Buffer.from(back.value).toString()], [key, value.toString()]);
  }
  assert.is(renames.row({ key: from + end, value: Buffer.from("mine") }).key, from + end);
  assert.equal(renames.unused, []);
}

/** A damaged body of an `ask` or `answer` is dropped, or is a message that belongs in that envelope. */

import * as assert from "uvu/assert";
import { decodeEnclosed } from "../../server/replica/loop/enclosed-message.ts";
import { samples } from "../server/enclosed-messages.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

export function checkEnclosed(tape: Tape): void {
  const [[, sample], [, other]] = [tape.pick(samples), tape.pick(samples)];
  const body = tape.once(8) ? other.body : mutate(sample.body, tape, other.body);
  const message = decodeEnclosed({ ...sample, body });
  if (message === null) return;
  assert.is(message.requestId, sample.requestId);
  assert.is(samples.find(([type]) => type === message.type)?.[1].type, sample.type);
}

/** The readers and writers in the stories about streams. */

import { KvError, type Stream } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";

export async function stored<T>(stream: Stream<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const { messages } of stream.read({ live: false })) all.push(...messages);
  return all;
}

/** Empties the stream `s` as a run of a step does, and appends the messages. */
export async function restart({ kv }: Lab, ...messages: unknown[]): Promise<void> {
  const fields = { stream: "s", contentType: "application/json" };
  const txn = kv.txn().do({ op: "restartStream", ...fields, owner: "step" });
  if (messages.length > 0)
    txn.do({ op: "appendStream", ...fields, value: JSON.stringify(messages) });
  await txn.commit();
}

/** A live reader that obeys `isRestart`. `ended` resolves to `closed`, or to the code of its error. */
export function follower<T>(stream: Stream<T>) {
  const reader = { shown: [] as T[], restarts: 0 };
  const follow = async (): Promise<string> => {
    for await (const { messages, isRestart } of stream.read()) {
      if (isRestart) reader.restarts++;
      reader.shown = [...(isRestart ? [] : reader.shown), ...messages];
    }
    return "closed";
  };
  const ended = follow().catch((error: unknown) => (KvError.is(error) ? error.code : error));
  return Object.assign(reader, { ended });
}

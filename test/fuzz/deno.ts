/** Messages of Deno KV clients, damaged: each is executed whole, or rejected, and then nothing was written. */

import * as assert from "uvu/assert";
import { readMessage } from "../../server/domains/deno/store/messages.ts";
import { client } from "../server/asker.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

/** Messages in hex. The write checks that a key is missing, sets it, adds to another one, and deletes the first. */
const messages = {
  atomic_write:
    "0a050a0302610012150a03026100120c0a0807000000000000001002180112150a03026e00120c0a08070000000000000010021803" +
    "12070a030261001802",
  snapshot_read: "0a0d0a030261001204026100001801",
} as const;

const names = ["atomic_write", "snapshot_read"] as const;

export async function checkDeno(tape: Tape): Promise<void> {
  const { ask, store } = client({
    onBug: (error) => {
      throw new Error("the application threw", { cause: error });
    },
  });
  for (let count = 1 + tape.below(3); count > 0; count--) {
    const name = tape.pick(names);
    const sound = new Uint8Array(Buffer.from(messages[name], "hex"));
    const isSound = tape.once(8);
    const body = isSound ? sound : mutate(sound, tape);
    const before = new Map(store.rows);
    const { status, text } = await ask("POST", `/v2/${name}`, { body: new Uint8Array(body) });
    assert.ok(status === 200 || (status === 400 && !isSound), `${name}: ${status} ${text}`);
    if (status !== 200) assert.equal(store.rows, before, "a rejected write leaves nothing");
    const watched = readMessage("Watch", body);
    assert.ok(watched === null || watched.keys.every(({ key }) => key instanceof Uint8Array));
  }
  // A value for the queue of a database is a job, which has a record and a place in the order of that queue.
  const isOfDatabase = (key: string): boolean =>
    /^(?:\0(?:job\/|order\/)?deno\/\0|(?:\0jobs\/)?deno\/\/)/.test(key);
  for (const key of store.rows.keys()) assert.ok(isOfDatabase(key), JSON.stringify(key));
}

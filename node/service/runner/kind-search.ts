/**
 * Finds the kinds that have pending calls on a replica. No list of kinds is stored, so a deploy that removes a kind leaves only
 * its keys. The search skips from one first part of the keys to the next, and reads one page in each slice: 100 keys a second.
 * A kind in the `sendsTo` of a served kind is not reported.
 */

import { indexPrefix } from "../../../client/objects/call-rows.ts";
import { kindForm } from "../../../client/objects/object-id.ts";
import type { ReplicaView } from "./runner-shard.ts";

const pageKeysMax = 100;
/** Time between the end of a pass through the keys and the next pass. */
const restMs = 60_000;

export class KindSearch {
  /** The next slice begins with this key. */
  #position = "";
  /** A monotonic time. */
  #restsUntilMs = -Infinity;

  /** The kinds in the next page that have pending calls. Throws if the data is damaged. */
  runSlice(replica: Pick<ReplicaView, "keys">, nowMs: number): string[] {
    if (nowMs < this.#restsUntilMs) return [];
    const keys = replica.keys({ prefix: "", start: this.#position, limit: pageKeysMax });
    const last = keys[pageKeysMax - 1];
    if (last === undefined) this.#restsUntilMs = nowMs + restMs;
    // The character after the slash is the zero.
    this.#position = last === undefined ? "" : `${last}\u0001`.replace(/\/.*/s, "0");
    const names = new Set(keys.flatMap((key) => /^[^/]+(?=\/)/.exec(key)?.[0] ?? []));
    return [...names].filter((name) => {
      const prefix = indexPrefix(name, "due.call");
      return kindForm.test(name) && replica.keys({ prefix, start: prefix, limit: 1 }).length > 0;
    });
  }
}

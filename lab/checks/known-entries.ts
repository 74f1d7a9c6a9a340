/**
 * All entries that were ever in a log. Checks log matching (Raft figure 3) by induction: entries with equal index and
 * term have equal content, and follow entries of equal term.
 */

import { crc32After } from "../../server/base/checksum.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { LogEntry, NodeId } from "../../server/raft/entry.ts";
import { claim } from "../world/trace.ts";
import { configurationIn } from "./electorates.ts";
import { placeOf } from "./shadow.ts";

interface KnownEntry {
  readonly content: number;
  readonly previousTerm: number;
  readonly timeMs: number;
  readonly configuration: Configuration | null;
}

const contentOf = (entry: LogEntry): number =>
  crc32After(entry.data, (entry.kind.length * 31 + entry.timeMs) >>> 0);

export class KnownEntries {
  /** By term and index (`placeOf`). */
  readonly #entries = new Map<number, KnownEntry>();

  /** Returns the configuration in this entry. Null if the entry has none or is unknown. */
  configurationAt(term: number, at: number): Configuration | null {
    return this.#entries.get(placeOf(term, at))?.configuration ?? null;
  }

  /** Adds an entry in the log of a node, behind an entry of `previousTerm`. Returns the configuration in it, or null. */
  add(id: NodeId, entry: LogEntry, previousTerm: number): Configuration | null {
    const { term, index, timeMs } = entry;
    const content = contentOf(entry);
    const known = this.#entries.get(placeOf(term, index));
    claim(term >= previousTerm, () => `the terms in the log of node ${id} go back`);
    const before = this.#entries.get(placeOf(previousTerm, index - 1));
    claim(
      timeMs >= (before?.timeMs ?? 0),
      () => `the time in the log of node ${id} goes back at ${index}`,
    );
    if (known !== undefined) {
      claim(
        known.content === content && known.previousTerm === previousTerm,
        () => `entry ${index} of term ${term} exists twice, differently (node ${id})`,
      );
      return known.configuration;
    }
    const configuration = configurationIn(entry);
    this.#entries.set(placeOf(term, index), { content, previousTerm, timeMs, configuration });
    return configuration;
  }
}

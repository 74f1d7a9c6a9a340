/**
 * Finds the objects that a keyspace with shards cannot call (`client/objects/shard-fit.ts`). The state of an object is an
 * ordinary key, `KIND/ID`. So it is *certain* only if its kind also has a pending call, a stored result or a versioned state.
 */

import { Buffer } from "node:buffer";
import { placeOfRecordKey, tombstone } from "../../client/objects/call-rows.ts";
import { kindForm } from "../../client/objects/object-id.ts";
import { shardFitProblem } from "../../client/objects/shard-fit.ts";
import { looksLikeState } from "../../client/objects/stored-state.ts";
import type { ShardLayout } from "../../client/wire/shard-key.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { listed } from "./entry.ts";

export interface UnfitKind {
  readonly kind: string;
  readonly isCertain: boolean;
  readonly ids: readonly string[];
  /** Whether there are more ids than memory allows. */
  readonly hasMore: boolean;
  /** The reason for the first id, with its remedy. */
  readonly problem: string;
}

/** The limit for the ids of all kinds. Beyond it, only certain kinds are recorded. */
const idsMax = 50_000;

export class UnfitObjects {
  readonly #layout: ShardLayout | null;
  readonly #certainKinds = new Set<string>();
  readonly #found = new Map<string, { ids: Set<string>; hasMore: boolean; problem: string }>();
  #idCount = 0;

  constructor(layout: ShardLayout | null) {
    this.#layout = layout;
  }

  get kinds(): UnfitKind[] {
    return Array.from(this.#found, ([kind, { ids, ...rest }]) => {
      return { kind, isCertain: this.#certainKinds.has(kind), ids: [...ids], ...rest };
    });
  }

  /** Names the objects so far that certainly do not fit. Null if there are none. */
  get problem(): string | null {
    const isAny = [...this.#certainKinds].some((kind) => this.#found.has(kind));
    return isAny ? this.#text("these objects", { isCertain: true }) : null;
  }

  notes(): string[] {
    const text = this.#text("if these keys are objects, they", { isCertain: false });
    return text === null ? [] : [text];
  }

  #text(subject: string, { isCertain }: { readonly isCertain: boolean }): string | null {
    const kinds = this.kinds.filter((kind) => kind.isCertain === isCertain);
    if (kinds[0] === undefined) return null;
    const keys = listed(kinds.flatMap(({ kind, ids }) => ids.map((id) => `${kind}/${id}`)));
    const bound = kinds.some(({ hasMore }) => hasMore) ? "at least " : "";
    return `${subject} cannot get calls, alarms or messages: ${bound}${keys}; ${kinds[0].problem}`;
  }

  add({ key, value }: Pick<Row, "key" | "value">): void {
    if (this.#layout === null) return;
    const [kind = "", id, rest] = key.split("/", 3);
    if (id === undefined || (id !== "" && rest !== undefined) || !kindForm.test(kind)) return;
    const start = Buffer.from(value.buffer, value.byteOffset, value.length).toString(
      "latin1",
      0,
      16,
    );
    const call = id === "" ? placeOfRecordKey(key) : null;
    const isResult = id === "" && start.startsWith('{"request":');
    const isState = id !== "" && (looksLikeState(start) || start === tombstone);
    if (call !== null || isResult || (isState && !start.startsWith("{")))
      this.#certainKinds.add(kind);
    if (call !== null || isState) this.#check(kind, call?.id ?? id);
  }

  #check(kind: string, id: string): void {
    const problem = shardFitProblem(id, this.#layout);
    if (problem === null) return;
    const hasRoom = this.#idCount < idsMax;
    const found = this.#found.get(kind) ?? { ids: new Set<string>(), hasMore: false, problem };
    if (hasRoom || this.#certainKinds.has(kind)) this.#found.set(kind, found);
    if (found.ids.has(id)) return;
    if (hasRoom) found.ids.add(id);
    else found.hasMore = true;
    this.#idCount++;
  }
}

/**
 * Each node has a history of its own. A node that started later, or has less space, has less of it. So a read of the past goes
 * on to the next node, and fails only if no node can answer it. A node that is busy or does not answer may have that past,
 * so it is asked again until the time limit of the call.
 */

import { errorWith, isPassing, type KvError } from "../values/error.ts";
import type { Call } from "./call.ts";
import type { NodeChoice } from "./endpoints.ts";
import type { Miss } from "./misses.ts";

const pastPath = /^\/v1\/(?:history\?|kv\b[^?]*\?(?:.*&)?revision=)/;

/** The cause of `compacted` if a node that has not responded may still have the revision. */
export class SilentNodes extends Error {}

/** Collects the nodes that lack the revision of one read. */
export class HistoryGaps {
  readonly #call: Call;
  readonly #endpoints: NodeChoice;
  /** The error of the node with the longest history. Null until a node lacks the past. */
  #gap: KvError | null = null;
  /** The result of the last try, by origin. `lacking` is final. */
  readonly #nodes = new Map<string, "lacking" | "busy" | "silent">();

  constructor(call: Call, endpoints: NodeChoice) {
    this.#call = call;
    this.#endpoints = endpoints;
  }

  /** Returns whether the try has failed because the history of the node lacks what the call reads. */
  add({ url, error, silence }: Miss): boolean {
    const lack = historyGapIn(error, this.#call);
    if (lack !== null) this.#gap = withMoreHistory(lack, this.#gap);
    const before = this.#nodes.get(url);
    // The time limit of the call has cut the try short, which says nothing new about the node.
    const isCut = silence !== null && error.code === "timeout" && before !== undefined;
    if (isCut || before === "lacking") return lack !== null;
    // A gateway answers with `protocol` for a node that it cannot reach.
    if (silence !== null || error.code === "protocol") this.#nodes.set(url, "silent");
    else this.#nodes.set(url, isPassing(error) ? "busy" : "lacking");
    return lack !== null;
  }

  /** Whether every node lacks the past. */
  get isFinal(): boolean {
    if (this.#gap === null) return false;
    const urls = [
      ...this.#nodes.keys(),
      ...this.#endpoints.candidates(),
      ...this.#endpoints.absent(),
    ];
    return urls.every((url) => this.#nodes.get(url) === "lacking");
  }

  /** The error after the last try. Null if no node lacks the past, or if a node is still busy. */
  get error(): KvError | null {
    const gap = this.#gap;
    if (gap === null) return null;
    if (this.#endpoints.candidates().some((url) => this.#nodes.get(url) === "busy")) return null;
    if (this.isFinal) return gap;
    const lack = `no node that answered has the revision in its history, which begins at revision ${gap.oldestRevision}`;
    const advice = "check that all nodes are running, or use a later revision";
    const cause = new SilentNodes("some nodes have not responded");
    return errorWith(gap, { message: `${lack}; ${advice}`, cause });
  }
}

/** The error of a node whose history lacks what the call reads. Null if another node would have the same error. */
const historyGapIn = (error: KvError, { path, write }: Call): KvError | null =>
  !write && error.code === "compacted" && pastPath.test(path) ? error : null;

/** The error of the node whose history reaches further back. */
export function withMoreHistory(error: KvError, other: KvError | null): KvError {
  if (other === null) return error;
  const from = ({ oldestRevision = Infinity }: KvError): number => oldestRevision;
  return from(error) < from(other) ? error : other;
}

/**
 * Watches in a client that makes no other calls. A watch yields each change of its cluster once, in order and in time.
 * If the cluster is replaced, it ends with `compacted`.
 */

import type { Change, Client } from "../../../../client/client.ts";
import { textOf } from "../../../../client/values/bytes.ts";
import type { CommittedChange, CommittedChanges } from "../../../../lab/state/changes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import type { Program, ClientScene } from "../scene.ts";
import { keepWriting, nextChanges } from "./writer.ts";

const prefix = "watches/";
/** Without a fault, a watch is open after this time. */
const openingMs = 100;

export const watchFollower: Program = async (scene) => {
  const kv = scene.connect();
  await Promise.all([keepWriting(scene, prefix), scene.repeat(500, () => watchOnce(scene, kv))]);
};

async function watchOnce(scene: ClientScene, kv: Client): Promise<void> {
  const listing = kv.keys({ prefix });
  const { history, ...read } = await scene.ending("a list", Array.fromAsync(listing));
  if ("error" in read || history === null) return;
  const model = new WatchModel(history, { prefix, since: listing.revision ?? 0 });
  const stop = new AbortController();
  const { signal } = stop;
  if (scene.chance(0.4)) scene.atAnyStep(() => stop.abort());
  const sinceMs = performance.now();
  let isOpen = false;
  setTimeout(() => (isOpen ||= !scene.faults.hasStruck(sinceMs)), openingMs);
  // A bare revision does not name its cluster, so a watch that is not open yet cannot notice a new one.
  const isBlind = (): boolean => !isOpen && scene.history !== history;
  const owed = (): string | null =>
    scene.history === history ? model.owed : "a watch outlives its cluster";
  const isDone = (): boolean => signal.aborted || isBlind() || (scene.isOver && owed() === null);
  void scene.until(isDone).then(() => stop.abort());
  const selection = { prefix, since: model.revision };
  const changes = kv.watch(selection, { signal });
  Object.assign(selection, { prefix: "changed later/", since: 0 });
  const follow = async (): Promise<void> => {
    for await (const change of changes) {
      if (isBlind()) return;
      isOpen = true;
      model.take(change);
      scene.coverage.add("a watch yields a change");
    }
  };
  const release = scene.demand(owed);
  const ended = await scene.ending("a watch", follow(), { signal });
  release();
  if ("error" in ended && isOpen && !signal.aborted) {
    const { code, message } = ended.error;
    claim(code === "compacted", () => `an open watch ends with ${code}: ${message}`);
    if (ended.history === null) scene.coverage.add("a watch ends with its cluster");
  }
  stop.abort();
}

/** The changes that a watch of one Raft group has to yield. */
export class WatchModel {
  /** The revision of the last change that the watch has yielded. */
  revision: number;
  readonly #history: CommittedChanges;
  readonly #prefix: string;
  /** The changes of `revision` that it has not yielded. */
  #rest: CommittedChange[] = [];

  constructor(history: CommittedChanges, watched: { prefix: string; since: number }) {
    this.#history = history;
    this.#prefix = watched.prefix;
    this.revision = watched.since;
  }

  get owed(): string | null {
    const next =
      this.#rest.length > 0 ? this : nextChanges(this.#history, this.#prefix, this.revision);
    return next && `a watch lacks a change of revision ${next.revision}`;
  }

  take(change: Change): void {
    const next =
      this.#rest.length > 0 ? null : nextChanges(this.#history, this.#prefix, this.revision);
    if (next !== null) [this.revision, this.#rest] = [next.revision, next.changes];
    const due = this.#rest.find(({ key }) => key === change.key);
    this.#rest = this.#rest.filter((each) => each !== due);
    const isDue =
      due?.type === change.type &&
      change.revision === this.revision &&
      change.text() === (due.after ? textOf(due.after.value) : "") &&
      change.last === (this.#rest.length === 0);
    claim(
      isDue,
      () => `a watch yields ${JSON.stringify(change)} in place of revision ${this.revision}`,
    );
  }
}

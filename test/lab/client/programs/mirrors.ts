/**
 * Mirrors in a client that makes no other calls.
 *
 * - The copy equals one cluster at the mirror's revision, and never goes back within a cluster or to an older cluster.
 * - The copy follows each change, and a new cluster, in time.
 * - A listener that applies the changes that it gets has the same copy.
 */

import type { Client, Mirror } from "../../../../client/client.ts";
import { textOf } from "../../../../client/values/bytes.ts";
import type { CommittedChanges } from "../../../../lab/state/changes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import type { Program, ClientScene } from "../scene.ts";
import { keepWriting, nextChanges } from "./writer.ts";

const prefix = "mirrors/";

export const mirrorReader: Program = async (scene) => {
  const kv = scene.connect();
  await Promise.all([keepWriting(scene, prefix), scene.repeat(500, () => mirrorOnce(scene, kv))]);
};

async function mirrorOnce(scene: ClientScene, kv: Client): Promise<void> {
  const options = { prefix, ...scene.sometimesAborted(0.4) };
  const { signal } = options;
  const opening = kv.mirror(options);
  options.prefix = "changed later/";
  const opened = await scene.ending("a mirror", opening, { signal });
  if ("error" in opened) return;
  const mirror = opened.value;
  const model = new MirrorModel(scene, mirror);
  const release = scene.demand(() => (signal?.aborted ? null : model.owed()));
  await scene.until(() => signal?.aborted === true || (scene.isOver && model.owed() === null));
  release();
  mirror.close();
}

const describe = (pairs: Iterable<readonly [string, string]>): string =>
  JSON.stringify([...pairs].sort(([a], [b]) => (a < b ? -1 : 1)));

class MirrorModel {
  readonly #scene: ClientScene;
  readonly #mirror: Mirror;
  /** The copy of a listener. */
  readonly #heard: Map<string, string>;
  /** The oldest cluster that the copy can be of, and its revision there. */
  #place = { cluster: 0, revision: 0 };

  constructor(scene: ClientScene, mirror: Mirror) {
    this.#scene = scene;
    this.#mirror = mirror;
    this.#heard = new Map(this.#pairs());
    this.#check();
    mirror.subscribe((changes) => {
      for (const { key, entry } of changes) {
        if (entry === undefined) this.#heard.delete(key);
        else this.#heard.set(key, entry.text());
      }
      this.#check();
      scene.coverage.add("a mirror changes");
    });
  }

  owed(): string | null {
    this.#check();
    const { history, histories } = this.#scene;
    if (!this.#equals(history)) return `a mirror has not read cluster ${histories.length}`;
    const next = nextChanges(history, prefix, this.#mirror.revision);
    return next && `a mirror lacks revision ${next.revision}`;
  }

  #check(): void {
    const { revision } = this.#mirror;
    const { cluster: last, revision: lastRevision } = this.#place;
    const copy = describe(this.#pairs());
    const cluster = this.#scene.histories.findIndex(
      (history, at) =>
        (at > last || (at === last && revision >= lastRevision)) && this.#equals(history),
    );
    claim(cluster >= 0, () => `no cluster was at revision ${revision} as the mirror is: ${copy}`);
    if (cluster > last) this.#scene.coverage.add("a mirror reads a new cluster");
    this.#place = { cluster, revision };
    const heard = describe(this.#heard);
    claim(heard === copy, () => `a listener has heard ${heard}, and its mirror is ${copy}`);
  }

  #equals(history: CommittedChanges): boolean {
    const { revision } = this.#mirror;
    const rows = history.rowsAt(revision, (key) => key.startsWith(prefix));
    const stored = describe(rows.map(({ key, value }) => [key, textOf(value)]));
    return history.has(revision) && stored === describe(this.#pairs());
  }

  #pairs(): [string, string][] {
    return [...this.#mirror].map((entry) => [entry.key, entry.text()]);
  }
}

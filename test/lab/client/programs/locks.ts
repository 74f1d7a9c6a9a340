/**
 * Clients that contend for a lock or an election.
 *
 * - As long as the signal of a holder has not aborted, its place is the first in the cluster's queue.
 * - A free lock goes to a waiting client in time, and a holder notices in time that its cluster is replaced.
 * - The value of a leader is that of its call.
 */

import type { Client, Lock } from "../../../../client/client.ts";
import { bytesOf, textOf } from "../../../../client/values/bytes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import { placeKey, queuePrefix } from "../../../../server/state/rows/hidden-rows.ts";
import type { Program, ClientScene } from "../scene.ts";

const name = "primary";

export const lockHolders: Program = (scene) => new Contenders(scene).run();

class Contenders {
  readonly #scene: ClientScene;
  readonly #isElection: boolean;
  readonly #queue: string;
  /** By the key of their place. */
  readonly #held = new Map<string, Lock>();
  #waiting = 0;
  /** Places that have left the queue. A place whose client is gone blocks the queue until its lease ends. */
  #left = 0;

  constructor(scene: ClientScene) {
    this.#scene = scene;
    this.#isElection = scene.chance(0.5);
    this.#queue = `${this.#isElection ? "election" : "lock"}/${name}`;
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    scene.onCommit(queuePrefix(this.#queue), ({ key, after }) => {
      if (after !== null) {
        const value = textOf(after.value);
        claim(/^(?:candidate)?$/.test(value), () => `a candidate has the value "${value}"`);
        return;
      }
      this.#left++;
      const isLost = this.#held.get(key)?.signal.aborted ?? true;
      claim(isLost, () => "the cluster has released a lock whose holder does not know it");
    });
    scene.demand(() => {
      const isHeld = [...this.#held.values()].some(({ signal }) => !signal.aborted);
      const isOwed = this.#waiting > 0 && !isHeld;
      return isOwed ? `no waiting client gets the lock after its place number ${this.#left}` : null;
    });
    const clients = Array.from({ length: 2 + scene.random.below(2) }, () => scene.connect());
    await Promise.all(clients.map((kv) => scene.repeat(8_000, () => this.#contend(kv))));
  }

  async #contend(kv: Client): Promise<void> {
    const scene = this.#scene;
    const options = { ttl: scene.random.pick([1_000, 2_000]), ...scene.sometimesAborted(0.25) };
    const value = bytesOf("candidate");
    const asked = this.#isElection ? kv.campaign(name, value, options) : kv.lock(name, options);
    value.fill("!".charCodeAt(0));
    options.ttl = 3_600_000;
    this.#waiting++;
    const got = await scene.ending("a lock", asked, { signal: options.signal, isWait: true });
    this.#waiting--;
    if ("error" in got) return;
    await this.#hold(got.value, got.history === null);
    await scene.ending("a release", got.value.release());
  }

  /** `mayBeOld`: the lock may be one of a cluster that is gone. */
  async #hold(lock: Lock, mayBeOld: boolean): Promise<void> {
    const scene = this.#scene;
    const { history, revision } = scene;
    const key = placeKey(this.#queue, lock.token);
    const places = history.rowsAt(revision, (each) => each.startsWith(queuePrefix(this.#queue)));
    const isFirst = places.map((place) => place.key).sort()[0] === key;
    claim(
      isFirst || mayBeOld || lock.signal.aborted,
      () => `token ${lock.token} does not hold the lock`,
    );
    if (!isFirst) return;
    scene.coverage.add("a lock is held");
    this.#held.set(key, lock);
    const isStale = (): boolean => scene.history !== history && !lock.signal.aborted;
    const release = scene.demand(() => (isStale() ? "a lock outlives its cluster" : null));
    const endMs = performance.now() + 6_000 * scene.random.float() ** 2;
    await scene.until(() => {
      return performance.now() >= endMs || scene.history !== history;
    });
    this.#held.delete(key);
    await scene.until(() => !isStale());
    release();
  }
}

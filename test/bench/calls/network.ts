/** The case with a network, for all systems alike: each packet takes 0.25 ms, also that of a client, and each sync at least 1 ms. */

import { chmodSync } from "node:fs";
import { PeerDelay } from "../arrivals/peer-delay.ts";
import { directoryOfOthers } from "../program/processes.ts";
import { SlowSyncs } from "../slow-syncs.ts";

const packetMs = 0.25;
const syncMs = 1;

export class Network {
  readonly #delay = new PeerDelay();
  readonly #syncs: SlowSyncs;

  /** Call it before servers start. It has no effect on the syncs of a program that is linked statically. */
  constructor() {
    const directory = directoryOfOthers();
    this.#syncs = new SlowSyncs(directory);
    // PostgreSQL runs as another user.
    chmodSync(directory, 0o755);
    chmodSync(this.#syncs.environment.SLOW_SYNCS_FILE, 0o666);
    Object.assign(process.env, this.#syncs.environment);
  }

  /** The syncs of all servers so far. */
  get syncCount(): number {
    return this.#syncs.count;
  }

  async during(work: () => Promise<void>): Promise<void> {
    this.#syncs.take(syncMs);
    await this.#delay.during(packetMs, "all", work);
    this.#syncs.take(0);
  }
}

/**
 * The memory for writes that wait on a node, in all of its replicas. A shard without a leader may fill whatever it can get.
 * So a part of the pool is set aside for each replica.
 */

/** With several replicas, this part of the pool is set aside in equal shares. */
const setAsidePart = 1 / 4;

export class WritePool {
  readonly #bytesMax: number;
  readonly #replicas: () => number;
  #bytes = 0;

  constructor(bytesMax: number, replicas: () => number = () => 1) {
    this.#bytesMax = bytesMax;
    this.#replicas = replicas;
  }

  /** Takes `bytes` for a replica that has `ownBytes` already. Returns false if there is no room. */
  take(bytes: number, ownBytes: number): boolean {
    const replicas = this.#replicas();
    const setAside = replicas > 1 ? this.#bytesMax * setAsidePart : 0;
    const fits =
      this.#bytes + bytes <= this.#bytesMax - setAside || ownBytes + bytes <= setAside / replicas;
    if (fits) this.#bytes += bytes;
    return fits;
  }

  giveBack(bytes: number): void {
    this.#bytes -= bytes;
  }
}

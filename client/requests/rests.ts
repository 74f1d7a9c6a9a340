/** After a failure, an address rests: for some time it comes after the others. */

/** The time of the first rest. Each further failure doubles it. */
const restMsFirst = 250;
const restMsMax = 10_000;

interface Rest {
  readonly failures: number;
  readonly untilMs: number;
  /** The last failure concerns every keyspace: the node did not answer, or it belongs to another cluster. */
  readonly isLost: boolean;
}

export class Rests {
  readonly #nowMs: () => number;
  readonly #rests = new Map<string, Rest>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  begin(url: string, isLost: boolean): void {
    const failures = (this.#rests.get(url)?.failures ?? 0) + 1;
    const restMs = Math.min(restMsMax, restMsFirst * 2 ** (failures - 1));
    this.#rests.set(url, { failures, untilMs: this.#nowMs() + restMs, isLost });
  }

  /** Returns whether the address had failed. */
  end(url: string): boolean {
    return this.#rests.delete(url);
  }

  /** Forgets all other addresses. */
  keepOnly(urls: ReadonlySet<string>): void {
    for (const url of this.#rests.keys()) if (!urls.has(url)) this.#rests.delete(url);
  }

  /** Whether the address has failed since its last result. */
  hasFailed(url: string): boolean {
    return this.#rests.has(url);
  }

  isLost(url: string): boolean {
    return this.#rests.get(url)?.isLost === true;
  }

  isResting(url: string): boolean {
    return (this.#rests.get(url)?.untilMs ?? 0) > this.#nowMs();
  }
}

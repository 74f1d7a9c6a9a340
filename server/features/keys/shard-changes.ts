/** Reads the watch of one shard, for `merged-watch.ts`. The lines of its changes are passed on as they are. */

import type { Clock } from "../../ports.ts";
import { isCutOff, staleFailure, type Failure } from "../../store/failure.ts";
import type { ResponseBudget, ResponseHold } from "../../store/response-budget.ts";
import type { WatchEvent } from "../../store/watching.ts";

export interface ShardEvent {
  readonly type: WatchEvent["type"];
  readonly revision: number;
  /** No other change of this revision follows. */
  readonly isWhole: boolean;
  readonly line: string;
}

function eventOf(line: string): ShardEvent {
  const { type, revision, last } = JSON.parse(line) as ShardEvent & { readonly last?: true };
  return { type, revision, isWhole: type === "progress" || last === true, line };
}

export interface ShardChangesOptions {
  /** Such as `shard 2 of the keyspace shop`. */
  readonly name: string;
  readonly clock: Pick<Clock, "after">;
  readonly responses: ResponseBudget;
  /** Ends the whole watch, because its client does not read and memory is short. */
  readonly cutOff: () => void;
  /** The watch ends if it is read and sends nothing for this time. */
  readonly silenceMs: number;
}

export class ShardChanges {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  readonly #options: ShardChangesOptions;
  readonly #decoder = new TextDecoder();
  /** The beginning of the next line. */
  #rest = "";
  #events: ShardEvent[] = [];
  /** Counts `#rest` and `#events`. */
  readonly #hold: ResponseHold;
  #isClosed = false;

  constructor(body: ReadableStream<Uint8Array>, options: ShardChangesOptions) {
    this.#reader = body.getReader();
    this.#options = options;
    this.#hold = options.responses.hold(options.cutOff);
  }

  get first(): ShardEvent | undefined {
    return this.#events[0];
  }

  /** Reads until there is an event. Returns the failure if the watch has ended. Only a normal end is `no_leader`. */
  async ready(): Promise<Failure | null> {
    const { name, clock, silenceMs } = this.#options;
    const ended = () => staleFailure(`the watch of ${name} has ended; connect again`);
    while (this.#events.length === 0) {
      const timer = clock.after(silenceMs, () => this.close());
      try {
        const { done, value } = await this.#reader.read();
        if (done) return this.#isClosed ? ended() : { ...ended(), code: "no_leader" };
        this.#add(this.#decoder.decode(value, { stream: true }));
      } catch (error) {
        if (!isCutOff(error)) throw error;
        return ended();
      } finally {
        timer.cancel();
      }
    }
    return null;
  }

  #add(text: string): void {
    const lines = text.split("\n");
    lines[0] = this.#rest + lines[0];
    this.#rest = lines.pop() ?? "";
    this.#events = lines.map(eventOf);
    this.#count();
  }

  #count(): void {
    const length = this.#events.reduce((sum, { line }) => sum + line.length, this.#rest.length);
    this.#hold.set(this.#isClosed ? 0 : length);
  }

  /** Returns the events up to the last complete revision, or all if none is complete. */
  take(): ShardEvent[] {
    const count = this.#events.findLastIndex(({ isWhole }) => isWhole) + 1;
    const taken = this.#events.splice(0, count === 0 ? Infinity : count);
    this.#hold.advanced();
    this.#count();
    return taken;
  }

  close(): void {
    this.#isClosed = true;
    this.#rest = "";
    this.#events = [];
    this.#count();
    // It rejects if the stream has failed, and `ready` reports that.
    this.#reader.cancel().catch(() => {});
  }
}

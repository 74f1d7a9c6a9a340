/** Reads the watch of one shard, for `merged-watch.ts`. The lines of its changes are passed on as they are. */

import type { Clock } from "../../ports.ts";
import { valueBytesMax } from "../../state/commands/row.ts";
import { isCutOff, staleFailure, type Failure } from "../../store/failure.ts";
import {
  smallResponseBytesMax,
  type ResponseBudget,
  type ResponseCharge,
} from "../../budget/response-budget.ts";
import type { WatchEvent } from "../../store/watching.ts";

export interface ShardEvent {
  readonly type: WatchEvent["type"];
  readonly revision: number;
  /** No other change of this revision follows. */
  readonly isWhole: boolean;
  readonly line: string;
}

/** A line may have megabytes, so it is not parsed. A quote in a key or a value is escaped, and cannot match these patterns. */
function eventOf(line: string): ShardEvent {
  const type = /"type":"(\w+)"/.exec(line)?.[1] as ShardEvent["type"];
  // The revision of `prev` comes later.
  const revision = Number(/"revision":(\d+)/.exec(line)?.[1]);
  return { type, revision, isWhole: type === "progress" || line.includes('"last":true'), line };
}

/** The reservation for a large line. It may have two values, and escapes can make each six times as long. */
const lineBytes = 12 * valueBytesMax;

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
  readonly #charge: ResponseCharge;
  /** Ends the reservation for the line in `#rest`. Null if there is no reservation. */
  #release: (() => void) | null = null;
  #isClosed = false;

  constructor(body: ReadableStream<Uint8Array>, options: ShardChangesOptions) {
    this.#reader = body.getReader();
    this.#options = options;
    this.#charge = options.responses.charge(options.cutOff);
  }

  get first(): ShardEvent | undefined {
    return this.#events[0];
  }

  /** Reads until there is an event. Returns the failure if the watch has ended. Only a normal end is `no_leader`. */
  async ready(): Promise<Failure | null> {
    const { name, clock, silenceMs } = this.#options;
    const ended = () => staleFailure(`the watch of ${name} has ended; connect again`);
    while (this.#events.length === 0) {
      if (this.#rest.length > smallResponseBytesMax) await this.#awaitRoom();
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

  /** A large line arrives from another node in parts. The rest stays there until this node has room. */
  async #awaitRoom(): Promise<void> {
    const { responses } = this.#options;
    while (this.#release === null && !this.#isClosed) {
      const reserved = responses.tryReserve(lineBytes) ?? (await responses.reserve(lineBytes));
      if (typeof reserved === "function") this.#release = reserved;
    }
    if (this.#isClosed) this.#endReservation();
  }

  #endReservation(): void {
    this.#release?.();
    this.#release = null;
  }

  #add(text: string): void {
    const lines = text.split("\n");
    lines[0] = this.#rest + lines[0];
    this.#rest = lines.pop() ?? "";
    this.#events = lines.map(eventOf);
    if (lines.length > 0) this.#endReservation();
    this.#count();
  }

  #count(): void {
    const length = this.#events.reduce((sum, { line }) => sum + line.length, this.#rest.length);
    this.#charge.set(this.#isClosed ? 0 : length);
  }

  /** Returns the events up to the last complete revision, or all if none is complete. */
  take(): ShardEvent[] {
    const count = this.#events.findLastIndex(({ isWhole }) => isWhole) + 1;
    const taken = this.#events.splice(0, count === 0 ? Infinity : count);
    this.#charge.advanced();
    this.#count();
    return taken;
  }

  close(): void {
    this.#isClosed = true;
    this.#rest = "";
    this.#events = [];
    this.#endReservation();
    this.#count();
    // It rejects if the stream has failed, and `ready` reports that.
    this.#reader.cancel().catch(() => {});
  }
}

/**
 * One queue of calls for each shard, because a request concerns one shard, and a shard that is down must not delay others.
 *
 * Before its first answer the client does not know the shards, so calls go into a single queue. When the client has learned
 * another layout, the calls in the old queues move to the new ones, each strand in its order.
 */

import { CallQueue, type Sender } from "./call-queue.ts";
import type { RequestPort } from "../requests/port.ts";
import type { ShardLayout } from "../wire/shard-key.ts";

export interface ShardSender<T, R> extends Omit<Sender<T, R>, "together" | "alone"> {
  readonly shardOf: (item: T, layout: ShardLayout) => number;
  /** `shard` is undefined without a layout. */
  readonly together: (
    items: readonly T[],
    shard: number | undefined,
  ) => ReturnType<Sender<T, R>["together"]>;
  readonly alone: (item: T) => Promise<R>;
}

/** The queues of one layout. */
export interface LayoutQueues<T, R> {
  readonly layout: ShardLayout | null;
  /** Differs for all queues in this program, because only calls in the same queues keep their order (`call-order.ts`). */
  readonly use: `queue ${number}`;
  readonly call: CallQueue<T, R>["call"];
}

let made = 0;

export class ShardQueues<T, R> {
  readonly #layout: RequestPort["layout"];
  readonly #sender: ShardSender<T, R>;
  #current: LayoutQueues<T, R> | null = null;

  constructor(layout: RequestPort["layout"], sender: ShardSender<T, R>) {
    this.#layout = layout;
    this.#sender = sender;
  }

  get current(): LayoutQueues<T, R> {
    const layout = this.#layout();
    if (this.#current?.layout !== layout) this.#current = this.#queuesOf(layout);
    return this.#current;
  }

  #queuesOf(layout: ShardLayout | null): LayoutQueues<T, R> {
    const queues: CallQueue<T, R>[] = [];
    return {
      layout,
      use: `queue ${made++}`,
      call: (item, signal, strand) => {
        const shard = layout === null ? undefined : this.#sender.shardOf(item, layout);
        return (queues[shard ?? 0] ??= this.#newQueue(layout, shard)).call(item, signal, strand);
      },
    };
  }

  #newQueue(layout: ShardLayout | null, shard: number | undefined): CallQueue<T, R> {
    const sender = this.#sender;
    const isOld = (): boolean => this.#layout() !== layout;
    return new CallQueue({
      ...sender,
      together: (items) => (isOld() ? Promise.resolve(null) : sender.together(items, shard)),
      alone: (item, signal, strand) =>
        isOld() ? this.current.call(item, signal, strand) : sender.alone(item),
    });
  }
}

/**
 * What a replica keeps beside its state: counters, hints and waiting requests. None of it is replicated, so no result of an entry
 * may depend on it. A domain needs no declaration for it, because the class of an object is its name.
 */

/** Has one object of each class, which it creates at the first use. */
export class Memos {
  readonly #objects = new Map<new () => object, object>();

  of<Memo extends object>(kind: new () => Memo): Memo {
    let memo = this.#objects.get(kind);
    if (memo === undefined) this.#objects.set(kind, (memo = new kind()));
    return memo as Memo;
  }
}

/** A class whose one object in each replica gets the news of `Rows.tell`. It runs while an entry is applied, so it must only note them. */
export type Listener<News> = new () => { hear(news: News): void };

/** Counts the work of entries that their results do not show. It paces the replica. */
export class Workload {
  /** About the rows that layers and machines have changed or visited. */
  rows = 0;
  /** About the slices of the leader (`server/replica/loop/slices.ts`) that writes have made necessary. */
  slices = 0;
}

/** Rows without memos count nothing. */
export const workloadOf = ({ memos }: { readonly memos?: Memos }): Workload =>
  memos?.of(Workload) ?? new Workload();

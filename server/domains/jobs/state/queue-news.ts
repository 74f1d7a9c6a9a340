/** Wakes the requests that wait for jobs, because no watch has the records of jobs. Nothing here is replicated. */

/** A summary of the changes that one log entry has made to the jobs of a queue. */
export interface QueueNews {
  readonly queue: string;
  /** The earliest due time of the jobs that the entry has added or moved, on the clock of the log. Infinity if no such job uses this clock. */
  logMs: number;
  /** The earliest due time of the jobs that the entry has added or moved, on the wall clock. Infinity if no such job uses this clock. */
  wallMs: number;
  /** A job has moved or ended, so a place may be free. */
  hasMoved: boolean;
  /** The ids of the jobs that have left the queue. */
  readonly left: string[];
}

type Listeners<Listener> = Map<string, Set<Listener>>;

function listen<Listener>(all: Listeners<Listener>, name: string, listener: Listener): () => void {
  const listeners = all.get(name) ?? new Set();
  all.set(name, listeners.add(listener));
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) all.delete(name);
  };
}

/** A listener is called while an entry is applied, so it must only note the news. Each method returns a function that removes it. */
export class QueueListeners {
  readonly #ofQueues: Listeners<(news: QueueNews) => void> = new Map();
  readonly #ofJobs: Listeners<() => void> = new Map();

  onNews(queue: string, listener: (news: QueueNews) => void): () => void {
    return listen(this.#ofQueues, queue, listener);
  }

  /** `id` is the id in the keys. */
  onLeaving(queue: string, id: string, listener: () => void): () => void {
    return listen(this.#ofJobs, `${queue}\0${id}`, listener);
  }

  hear(news: QueueNews): void {
    for (const listener of this.#ofQueues.get(news.queue) ?? []) listener(news);
    if (this.#ofJobs.size === 0) return;
    for (const id of news.left)
      for (const listener of this.#ofJobs.get(`${news.queue}\0${id}`) ?? []) listener();
  }
}

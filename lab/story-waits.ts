/** Everything in the simulation that a story may wait for: its timers, its requests and its watches. */

import type { SimTask, SimTime, TimerOwner } from "./world/time.ts";

export class StoryWaits {
  readonly time: SimTime;
  /** Events that may continue the story by themselves: the ends of its timers, and of messages to and from it. */
  events = 0;
  /** Requests of the story, and calls in a node, without an answer. */
  requests = 0;
  /** The story has opened a watch. Any event may bring it a change. */
  hasWatched = false;
  /** A client has left a request. The node may still work on it after any event. */
  hasAbandoned = false;

  constructor(time: SimTime) {
    this.time = time;
  }

  /** Whether an answer may come. */
  get isBusy(): boolean {
    return this.requests > 0 || this.hasWatched;
  }

  /** Calls `run` in the story. */
  after(ms: number, run: () => void, owner: TimerOwner | null = null): SimTask {
    const fire = (): void => {
      this.events++;
      run();
    };
    return this.time.after(ms, fire, owner);
  }

  sleep(ms: number, owner: TimerOwner | null = null): Promise<void> {
    return new Promise((resolve) => void this.after(ms, resolve, owner));
  }
}

/** The store of a node with what only its prompt needs. */

import type { Reach } from "../../server/api/operations/operation.ts";
import { sendLocally } from "../../server/app/local-send.ts";
import { NodeStore, type NodeStoreOptions } from "../../server/app/node-store.ts";
import { jobsOf } from "../../server/features/jobs/job-queues.ts";
import type { CommandStore, SendOptions, SentRequest } from "../../server/store/command-store.ts";
import type { Taking } from "../../server/store/jobs.ts";

export class PromptStore extends NodeStore implements CommandStore {
  readonly random: CommandStore["random"];
  readonly #reach: () => Reach;

  /** `reach` is first called with the first command. */
  constructor(options: NodeStoreOptions, reach: () => Reach) {
    super(options);
    this.random = options.random;
    let known: Reach | undefined;
    this.#reach = () => (known ??= reach());
  }

  signalAfter(ms: number): AbortSignal {
    return AbortSignal.timeout(ms);
  }

  send(request: SentRequest, options: SendOptions) {
    return sendLocally(this.#reach(), request, options);
  }

  takeJob(queue: string, asked: Taking) {
    return jobsOf(this.#reach()).take(queue, asked);
  }
}

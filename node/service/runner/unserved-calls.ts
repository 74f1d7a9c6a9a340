/**
 * Shows that alarms and messages wait for a kind that no process serves. This process lacks the code of the kind. Another program
 * may serve the kind, so a call gets the error only if no call before it has run for some time. It never fails.
 */

import { commitPlan, indexPrefix, replacingCall } from "../../../client/objects/call-rows.ts";
import type { PlanClient } from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { kindForm } from "../../../client/objects/object-id.ts";
import type { Clock } from "../../../server/ports.ts";
import {
  lackNoticeMs,
  reportWait,
  type DueCall,
  type Tried,
  type WaitReporters,
} from "./call-tries.ts";
import type { RunnerLog } from "./runner-log.ts";
import type { RunnerShard } from "./runner-shard.ts";

export interface UnservedOptions extends WaitReporters {
  readonly kv: PlanClient;
  readonly clock: Clock;
  readonly log: Pick<RunnerLog, "failed" | "waiting">;
}

/** The names in `sendsTo` that are not among `kinds`. Some are queues, which have no calls. */
export function unservedKinds(kinds: readonly AnyKind[]): string[] {
  const names = new Set(kinds.flatMap(({ sendsTo = [] }) => sendsTo));
  for (const { name } of kinds) names.delete(name);
  return [...names].filter((name) => kindForm.test(name));
}

/** Takes the place of `CallTries` in the kind runner of one such kind. */
export class UnservedCalls {
  readonly #options: UnservedOptions;
  /** The first key of the index, and the monotonic time since which it has been that. */
  #first: { readonly key: string | undefined; readonly sinceMs: number } | null = null;

  constructor(options: UnservedOptions) {
    this.#options = options;
  }

  async run({ name }: AnyKind, { place }: DueCall, shard: RunnerShard): Promise<Tried> {
    const { clock, kv, log } = this.#options;
    try {
      const replica = shard.replica();
      if (replica === null) return "left";
      const prefix = indexPrefix(name, "due.call");
      const [key] = replica.keys({ prefix, start: prefix, limit: 1 });
      const nowMs = clock.monotonicMs();
      if (this.#first === null || this.#first.key !== key) this.#first = { key, sinceMs: nowMs };
      const call = nowMs - this.#first.sinceMs < lackNoticeMs ? null : replica.call(place);
      if (call === null || call.error !== undefined) return "left";
      const error = `no process has the kind ${name}`;
      if ((await commitPlan(kv, replacingCall(call, { ...call, error }))) === null) return "lost";
      reportWait(this.#options, call, error);
    } catch (error) {
      log.waiting(name, error);
    }
    return "left";
  }
}

/**
 * Stands between a worker and the nodes, and disturbs the transactions that store records: it loses their responses, delivers them
 * after their retries, or rejects them as a proxy or an older node does. It notes which steps the nodes have stored, in their order.
 *
 * The result of each step must be `[ID, value]`, because a transaction names its job only by a token.
 */

import type { Lab } from "../../../../../../lab/simulate.ts";
import type { SeededRandom } from "../../../../../../lab/world/random.ts";
import { refusal, type ClientRelay } from "../../../../../lab/relayed-client.ts";

export interface SentRecord {
  readonly op: string;
  readonly kind: string;
  readonly name: string;
  readonly nth: number;
  readonly value?: string;
}

export function recordsOf({ path, body }: Parameters<ClientRelay>[0]): SentRecord[] {
  if (!path.endsWith("/txn")) return [];
  const { then } = JSON.parse(String(body)) as { then: SentRecord[] };
  return then.filter(({ op }) => op === "putStep");
}

export class RecordTraffic {
  readonly #lab: Lab;
  readonly #random: SeededRandom;
  /** By the id of a job: the names of its steps, each at its `nth`. */
  readonly #stored = new Map<string, string[]>();
  /** The number of requests that the worker no longer waits for. A read may overtake their responses. */
  #lateCount = 0;

  constructor(lab: Lab, random: SeededRandom) {
    this.#lab = lab;
    this.#random = random;
  }

  stepsOf(id: string): string[] {
    return this.#stored.get(id)?.filter(Boolean) ?? [];
  }

  /** Whether a run may have seen the results of these steps, in this order. */
  allows(id: string, seen: readonly string[]): boolean {
    const stored = this.stepsOf(id);
    const known = this.#lateCount === 0 ? seen : seen.filter((name) => stored.includes(name));
    return stored.filter((name) => known.includes(name)).join() === known.join();
  }

  readonly relay: ClientRelay = async (request, send) => {
    const records = recordsOf(request);
    if (records.length === 0) return send();
    const deliver = async (): Promise<Response> => {
      const response = await send();
      if (response.ok) this.#note(records);
      return response;
    };
    const chance = this.#random.float() * (records.length > 1 ? 1 : 4);
    if (chance < 0.2) return deliver().then(() => Promise.reject(new TypeError("no response")));
    if (chance < 0.4) {
      this.#lateCount++;
      const late = this.#lab.sleep(1 + this.#random.below(150)).then(deliver);
      void late.catch(() => {}).then(() => this.#lateCount--);
      throw new TypeError("the request is delayed");
    }
    if (records.length === 1 || chance > 0.6) return deliver();
    return chance < 0.5 ? refusal(413, "too_large") : refusal(400, "bad_request", "then");
  };

  #note(records: readonly SentRecord[]): void {
    for (const { kind, name, nth, value } of records) {
      if (kind !== "step") continue;
      const [id] = JSON.parse(value ?? "") as [string];
      const names = this.#stored.get(id) ?? [];
      this.#stored.set(id, names);
      names[nth] = name;
    }
  }
}

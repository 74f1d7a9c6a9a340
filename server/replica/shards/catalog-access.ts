/** Reads and changes the catalog through the log of group 0. Any node may do so. */

import { delay } from "../../base/delay.ts";
import { defaultLimits } from "../../limits.ts";
import type { Clock, Random } from "../../ports.ts";
import { assert } from "../../base/assert.ts";
import { encodeCatalogCommand } from "../../state/catalog/catalog-command.ts";
import type { CatalogTable } from "../../state/catalog/catalog-table.ts";
import { featuresOfCatalog, type Catalog } from "../../state/catalog/catalog.ts";
import { machineNumbers } from "../../state/commands/command-header.ts";
import { isActive } from "../../state/features/known-features.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import type { Replica } from "../loop/replica.ts";
import { noLeader, readFailure } from "../requests/failures.ts";
import { asWritten, bringIntoForce, whenCurrent, writeAt } from "../requests/replica-calls.ts";

export interface CatalogAccessOptions {
  readonly table: CatalogTable;
  readonly clock: Clock;
  readonly random: Pick<Random, "fraction">;
  /** The replica of `default`. Null until the cluster has formed. */
  readonly replica: () => Replica | null;
}

export type CatalogAnswer = Result<{ readonly catalog: Catalog }>;

/** It is called again if another node has changed the same rows, so it must have no effects. */
export type CatalogDecision = (newest: Catalog) => CatalogAnswer;

const attemptsMax = 32;
/** Each further attempt may wait this much longer. */
const backOffMs = 5;

const contended: Failure = {
  ok: false,
  code: "overloaded",
  detail: "too many changes of keyspaces are under way; try again",
  outcome: "not_applied",
  retryAfterSeconds: 1,
};

export class CatalogAccess {
  readonly table: CatalogTable;
  readonly #options: CatalogAccessOptions;

  constructor(options: CatalogAccessOptions) {
    this.table = options.table;
    this.#options = options;
  }

  /** The catalog with every change that was acknowledged before. Then `table` has them too. */
  async newest(): Promise<CatalogAnswer> {
    const replica = this.#options.replica();
    if (replica === null) return noLeader(null);
    const answer = await whenCurrent(replica);
    return answer.ok ? { ok: true, catalog: this.table.current } : readFailure(answer, replica);
  }

  /**
   * Makes the change of an operator. No other such change happens between the decision and its entry. The first one brings
   * the feature `keyspaces` into force, and the first keyspace with shards the feature `shards`.
   */
  plan(decide: CatalogDecision): Promise<CatalogAnswer> {
    return this.record((newest) => {
      const decided = decide(newest);
      if (!decided.ok || decided.catalog === newest) return decided;
      const { head } = decided.catalog;
      const catalog = { ...decided.catalog, head: { ...head, plans: head.plans + 1 } };
      return { ok: true, catalog };
    });
  }

  /** Makes a change if the rows that it writes are as `decide` has seen them. Other rows may have changed. */
  async record(decide: CatalogDecision): Promise<CatalogAnswer> {
    const { clock, random } = this.#options;
    for (let attempt = 1; attempt <= attemptsMax; attempt++) {
      const answer = await this.#attempt(decide);
      if (answer !== "again") return answer;
      await delay(clock, random.fraction() * backOffMs * attempt);
    }
    return contended;
  }

  async #attempt(decide: CatalogDecision): Promise<CatalogAnswer | "again"> {
    const read = await this.newest();
    const replica = this.#options.replica();
    if (!read.ok || replica === null) return notApplied(read.ok ? noLeader(null) : read);
    const decided = decide(this.table.current);
    if (!decided.ok) return notApplied(decided);
    const writes = this.table.writesFor(decided.catalog);
    if (writes.length === 0) return decided;
    const { committed } = replica.configurations;
    const lacking = featuresOfCatalog(decided.catalog).find((name) => !isActive(committed, name));
    if (lacking !== undefined) {
      const failure = await bringIntoForce(replica, lacking);
      return failure === null ? "again" : notApplied(failure);
    }
    const encode = (): Uint8Array => encodeCatalogCommand(writes);
    const write = {
      encode,
      options: {},
      machineNumber: machineNumbers.catalog,
      answerOf: asWritten,
    };
    const written = await writeAt(replica, write, { bytesMax: defaultLimits.commandBytesMax });
    if (!written.ok) return written;
    assert(written.result.op === "transaction", "the catalog answers as a transaction does");
    return written.result.succeeded ? decided : "again";
  }
}

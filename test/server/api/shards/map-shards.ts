/** The shards of a keyspace as stores in memory, and requests that concern all of them. */

import {
  revisionsOfShard,
  shardOfKey,
  shardOfSelection,
} from "../../../../client/wire/shard-key.ts";
import { responseOf } from "../../../../server/api/http/answer.ts";
import { problemAnswer } from "../../../../server/api/http/problem.ts";
import { HttpDispatcher } from "../../../../server/api/operations/dispatcher.ts";
import { runOperation } from "../../../../server/api/operations/input.ts";
import type {
  Arrived,
  HttpOperation,
  OperationAnswer,
  Reach,
} from "../../../../server/api/operations/operation.ts";
import type { AllShards } from "../../../../server/api/operations/shard-concern.ts";
import { routes } from "../../../../server/app/app.ts";
import { defaultLimits, type Limits } from "../../../../server/limits.ts";
import { must } from "../../../../server/base/assert.ts";
import { badRequest } from "../../../../server/store/failure.ts";
import { queryOf } from "../../../../server/store/format/key-path.ts";
import { ResponseBudget } from "../../../../server/budget/response-budget.ts";
import { TestStore } from "../../test-store.ts";
import { optionsOf } from "../../raw-http.ts";
import { TestTime } from "../../../test-time.ts";

export class MapShards implements AllShards {
  readonly keyspace = "shop";
  readonly layout: AllShards["layout"];
  readonly time = new TestTime();
  readonly clock = this.time.clock();
  readonly limits: Limits;
  readonly responses = new ResponseBudget(defaultLimits, this.clock);
  readonly stores: TestStore[];
  readonly #dispatchers: HttpDispatcher[];
  /** Stands between the merge and the shards. */
  intercept = (_shard: number, _call: Arrived, answer: () => Promise<OperationAnswer>) => answer();

  constructor(shards: number, limits: Partial<Limits> = {}) {
    this.layout = { shards, depth: 2 };
    this.limits = { ...defaultLimits, ...limits };
    this.stores = Array.from({ length: shards }, () => new TestStore());
    this.#dispatchers = this.stores.map((store) => new HttpDispatcher(optionsOf(store)));
  }

  store(shard: number): TestStore {
    return must(this.stores[shard], "the shard exists");
  }

  storeOf(key: string): TestStore {
    return this.store(shardOfKey(key, this.layout));
  }

  async ask(shard: number, call: Arrived): Promise<OperationAnswer> {
    const selection = Object.fromEntries(new URLSearchParams(queryOf(call.target)));
    const owner = shardOfSelection(selection, this.layout) ?? shard;
    if (owner !== shard) return problemAnswer(badRequest(`the range is on shard ${owner}`));
    const dispatcher = must(this.#dispatchers[shard], "the shard exists");
    // Each store counts from 0, and not from the first revision of its shard.
    const target = call.target.replace(/(?<=min_revision=)\d+/, (revision) =>
      String(Number(revision) % revisionsOfShard),
    );
    const answer = async () => dispatcher.execute(routes.resourceOf(target), { ...call, target });
    return this.intercept(shard, call, answer);
  }

  /** `request` is a method and a target. */
  async merged(request: string, headers: Record<string, string> = {}): Promise<Response> {
    const [method = "", target = ""] = request.split(" ");
    const declared = must(routes.resourceOf(target).operations.get(method), "it is declared");
    const operation: HttpOperation = {
      ...declared,
      run: (_, input, call) => must(declared.overShards?.(this, input, call), "it merges"),
    };
    const { signal } = new AbortController();
    const answer = await runOperation(operation, {
      ...({} as Reach),
      ...{ head: { method, headers: new Headers(headers) }, target, body: new Uint8Array() },
      requester: { disconnectSignal: () => signal },
    });
    return answer instanceof Response ? answer : responseOf(answer, this.responses);
  }
}

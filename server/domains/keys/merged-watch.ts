/**
 * A watch over all shards of a keyspace. It has one watch of each shard, and passes their changes on as they arrive:
 *
 *   - Its position is a list with one revision for each shard. Only `progress` has it, and it comes when every shard has
 *     reported since the last one. So a silent shard stops the progress, as a node without a leader does.
 *   - The changes of one revision stay together.
 *   - A shard is read only when its last changes were sent. So a slow client holds back the shards, and they disconnect it
 *     when it falls behind their history.
 *   - If the watch of one shard ends or stays silent, the whole watch ends after a last `progress`. The client connects
 *     again, which finds the replicas of that time, or names the shard that fails.
 */

import { shardOfRevision } from "../../../client/wire/shard-key.ts";
import { idSuffix, positionIn } from "../../api/event-id.ts";
import { isByLine, streamed } from "../../api/event-stream.ts";
import { accepts } from "../../api/headers.ts";
import type { Arrived } from "../../api/operations/operation.ts";
import type { AllShards } from "../../api/operations/shard-concern.ts";
import {
  failureOfShard,
  onEachShard,
  readOfShard,
  shardNumbers,
} from "../../api/shards/each-shard.ts";
import { revisionOfText } from "../../state/commands/integer.ts";
import { badRequest, invalidValue, type Failure } from "../../store/failure.ts";
import type { WatchOver } from "../../store/watching.ts";
import { ShardChanges, type ShardEvent } from "./shard-changes.ts";

/** A shard counts as silent after this many missing `progress` events. */
const missedProgressMax = 3;

/** A reader of lines that knows no shards would take the changes of a lower shard for repeats, and drop them. */
const unawareReader = badRequest(
  "this watch concerns several shards, and revisions order the changes of one shard only; if the program expects that, send `Accept: application/x-ndjson; shards=all`, or update the client library",
  "accept",
);

/** Returns null unless `text` has one revision of each shard, or is 0. */
function revisionsIn(text: string, count: number): number[] | null {
  if (text === "0") return Array.from({ length: count }, () => 0);
  const revisions = text.split(",").map((each) => revisionOfText(each) ?? -1);
  const fit = revisions.every((each, shard) => each === 0 || shardOfRevision(each) === shard);
  return fit && revisions.length === count ? revisions : null;
}

/** `since` is the text of the parameter or header `field`. */
export async function mergedWatch(
  shards: AllShards,
  { since, field }: { readonly since: string | undefined; readonly field: string },
  call: Arrived,
): Promise<Response | Failure> {
  const count = shards.layout.shards;
  const revisions = since === undefined ? [] : revisionsIn(positionIn(since), count);
  if (revisions === null) {
    const right = `one revision of each of the ${count} shards, in their order and with commas, as in \`revisions\` of a list or a progress event`;
    return invalidValue(field, since, right);
  }
  const isAware = since?.includes(",") === true || accepts(call.head, "shards=all");
  if (isByLine(call.head) && !isAware) return unawareReader;
  const watch = new MergedWatch(shards, call, revisions);
  const failure = await watch.open();
  if (failure === null) return streamed(call.head, watch.texts(), watch.given);
  return failure.field === "since" ? { ...failure, field } : failure;
}

/** A shard that has events, or whose watch has ended with the failure. */
interface Arrival {
  readonly shard: number;
  readonly end: Promise<Failure | null>;
}

const isChange = ({ type }: ShardEvent): boolean => type !== "progress";

class MergedWatch {
  /** Ends the watches of all shards. */
  readonly given = new AbortController();
  readonly #shards: AllShards;
  readonly #call: Arrived;
  /** By shard: all changes up to this revision were sent. */
  readonly #revisions: number[];
  readonly #changes: ShardChanges[] = [];
  /** In the order of their arrival. */
  readonly #arrived: Arrival[] = [];
  #wake = (): void => {};

  constructor(shards: AllShards, call: Arrived, revisions: number[]) {
    this.#shards = shards;
    this.#call = call;
    this.#revisions = revisions;
    this.given.signal.addEventListener("abort", () => {
      for (const changes of this.#changes) changes?.close();
    });
  }

  async open(): Promise<Failure | null> {
    const failure = await onEachShard(shardNumbers(this.#shards), (shard) => this.#open(shard));
    if (failure !== null) this.given.abort();
    return failure;
  }

  async #open(shard: number): Promise<Failure | null> {
    const { keyspace, clock, limits, responses } = this.#shards;
    const since = this.#revisions[shard];
    const read = { query: { since }, headers: { accept: "application/x-ndjson" } };
    // Node.js warns of many listeners on one signal. `close` ends the request, because it cancels the body.
    const { signal } = new AbortController();
    const { address } = this.#call.requester;
    const requester = { ...(address !== undefined && { address }), disconnectSignal: () => signal };
    const asked = { ...readOfShard(shard, this.#call, read), requester };
    const answer = await this.#shards.ask(shard, asked);
    if (answer.status !== 200) return failureOfShard(this.#shards, shard, answer);
    const changes = new ShardChanges(answer.body as ReadableStream<Uint8Array>, {
      name: `shard ${shard} of the keyspace ${keyspace}`,
      clock,
      responses,
      cutOff: () => this.given.abort(),
      silenceMs: missedProgressMax * limits.watchProgressMs,
    });
    this.#changes[shard] = changes;
    if (this.given.signal.aborted) changes.close();
    if (since !== undefined) return null;
    const end = await changes.ready();
    if (end !== null) return { ...end, shard };
    const { type, revision } = changes.first as ShardEvent;
    this.#revisions[shard] = type === "progress" ? revision : revision - 1;
    return null;
  }

  /** It delegates to no other generator, because Bun keeps the last text of a `yield*` in memory until the next one. */
  async *texts(): AsyncGenerator<string | WatchOver> {
    const all = shardNumbers(this.#shards);
    const reported = new Set<number>();
    let failure: Failure | null = null;
    try {
      yield this.#progressText();
      for (const shard of all) this.#expect(shard);
      while (failure === null) {
        const { shard, end } = await this.#nextArrival();
        failure = await end;
        if (failure !== null) yield this.#progressText();
        const changes = this.#changes[shard] as ShardChanges;
        // The changes of one revision stay together.
        for (let isWhole = false; !isWhole && failure === null;) {
          const events = changes.take();
          const last = events.at(-1);
          isWhole = last?.isWhole === true;
          if (last?.isWhole === true) this.#revisions[shard] = last.revision;
          if (events.some(isChange)) yield this.#changesText(events.splice(0).filter(isChange));
          if (!isWhole) failure = await changes.ready();
        }
        if (failure !== null) break;
        this.#expect(shard);
        if (reported.add(shard).size < all.length) continue;
        reported.clear();
        yield this.#progressText();
      }
    } finally {
      this.given.abort();
    }
    yield { type: "over", failure };
  }

  async #nextArrival(): Promise<Arrival> {
    if (this.#arrived.length === 0) await new Promise<void>((wake) => (this.#wake = wake));
    return this.#arrived.shift() as Arrival;
  }

  #expect(shard: number): void {
    const end = (this.#changes[shard] as ShardChanges).ready();
    const arrive = (): void => {
      this.#arrived.push({ shard, end });
      this.#wake();
    };
    end.then(arrive, arrive);
  }

  #changesText(events: readonly ShardEvent[]): string {
    if (isByLine(this.#call.head)) return events.map(({ line }) => `${line}\n`).join("");
    return events.map(({ type, line }) => `event: ${type}\ndata: ${line}\n\n`).join("");
  }

  #progressText(): string {
    const list = this.#revisions.join(",");
    if (isByLine(this.#call.head)) return `{"type":"progress","revisions":[${list}]}\n`;
    const suffix = idSuffix(this.#call.head, this.#shards.clusterId?.());
    return `id: ${list}${suffix}\nevent: progress\ndata: {"revisions":[${list}]}\n\n`;
  }
}

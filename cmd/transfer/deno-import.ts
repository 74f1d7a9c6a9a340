/**
 * `kv import` of a Deno KV file: stores its keys in a Deno KV database of the cluster, over KV Connect.
 *
 * A key that the cluster has already is kept. So an import that was stopped is continued by the same command, and programs
 * may use the database meanwhile.
 */

import { KvError, type Client, type RawRequest } from "../../client/client.ts";
import { denoWriteBytes, failedChecksIn, type DenoWrite } from "../../client/deno/atomic-write.ts";
import type { Result } from "../../server/store/failure.ts";
import { counted } from "../../server/store/format/counted.ts";
import { answered, failureOf } from "../../node/outbound/answers.ts";
import type { DataTarget } from "../../node/config/endpoints.ts";
import { directClient } from "../remote/direct-client.ts";
import { exitCodeOf, exitCodes, StartError, type ExitCode } from "../../node/process/exit.ts";
import { cleanOnSignal } from "../process/interruption.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { DenoFile, type DenoQueued, type DenoRow } from "./deno-file.ts";
import { receiptOfQueued } from "./receipts.ts";
import { TransferProgress } from "../remote/transfer-progress.ts";
import { jsonPost } from "../../client/requests/request-parts.ts";

/** An election takes a second or two, and a restart of a node some seconds. */
const timeoutMs = 30_000;
/** An atomic write has at most 100 checks, and 800 KiB. */
const [batchRowsMax, batchBytesMax] = [100, 700_000];

export interface DenoImport {
  readonly file: string;
  readonly target: DataTarget;
  /** The name of the database. Empty for the one at `/`. */
  readonly database: string;
  readonly isDry: boolean;
}

export async function runDenoImport(options: DenoImport): Promise<never> {
  const { file, target, database, isDry } = options;
  const source = await DenoFile.open(file);
  const queued = source.queued();
  const total = source.count;
  const values =
    queued.length === 0 ? "" : ` and ${counted(queued.length, "queued value", "queued values")}`;
  if (isDry) {
    printStderr(`(${counted(total, "key", "keys")}${values}; nothing was stored)`);
    process.exit(exitCodes.done);
  }
  const progress = new TransferProgress();
  const found = await DenoTarget.find(target, database);
  if (!found.ok) throw new StartError(found.detail, exitCodeOf(found));
  const importer = new DenoImporter(found.target, database);
  const keep = cleanOnSignal(() => {
    progress.end();
    printStderr(`kv: stopped; ${importer.howToGoOn}`);
  });
  for await (const done of importer.store(source)) {
    progress.show(() => `${counted(done, "key", "keys")}, ${Math.floor((100 * done) / total)} % …`);
  }
  await importer.enqueue(queued);
  keep();
  progress.end();
  source.close();
  const { stored, kept, expired } = importer;
  if (expired > 0) printStderr(`kv: ${counted(expired, "key has", "keys have")} expired`);
  if (kept > 0)
    printStderr(`kv: ${counted(kept, "key was", "keys were")} kept as the cluster has them`);
  await write(process.stdout, `imported ${counted(stored, "key", "keys")}${values}\n`);
  process.exit(exitCodes.done);
}

class DenoImporter {
  stored = 0;
  /** Keys that the cluster had already. */
  kept = 0;
  expired = 0;
  readonly #target: DenoTarget;
  readonly #database: string;

  constructor(target: DenoTarget, database: string) {
    this.#target = target;
    this.#database = database;
  }

  get howToGoOn(): string {
    const done = `${counted(this.stored, "key was", "keys were")} imported`;
    return `${done}; import again to continue: keys that the cluster has are kept`;
  }

  /** Yields the number of keys that are done. */
  async *store(source: DenoFile): AsyncGenerator<number> {
    let done = 0;
    let batch: DenoRow[] = [];
    let bytes = 0;
    for (const row of source.rows()) {
      const isFull = batch.length === batchRowsMax || bytes + row.value.length > batchBytesMax;
      if (isFull) {
        await this.#storeBatch(batch);
        yield (done += batch.length);
        [batch, bytes] = [[], 0];
      }
      batch.push(row);
      bytes += row.key.length * 2 + row.value.length;
    }
    await this.#storeBatch(batch);
    yield done + batch.length;
  }

  async #storeBatch(batch: readonly DenoRow[]): Promise<void> {
    let rows = batch.filter(({ expireAtMs }) => expireAtMs <= 0 || expireAtMs > Date.now());
    this.expired += batch.length - rows.length;
    while (rows.length > 0) {
      const sets = rows.map((row) => ({ ...row, expireAtMs: Math.max(0, row.expireAtMs) }));
      const absent = rows.map(({ key }) => key);
      const failed = await this.#write({ absent, sets, enqueues: [] });
      if (failed === null) {
        this.stored += rows.length;
        return;
      }
      const left = rows.filter((_, at) => !failed.includes(at));
      if (left.length === rows.length)
        throw this.#stopped("the cluster does not say which keys it has");
      this.kept += rows.length - left.length;
      rows = left;
    }
  }

  /** A repeated import adds a value once. The idempotency key covers the time until the receipt is stored. */
  async enqueue(queued: readonly DenoQueued[]): Promise<void> {
    const { kv } = this.#target;
    for (const value of queued) {
      const { key, contentType } = receiptOfQueued(this.#database, value.id);
      if ((await this.#explained(kv.get(key))) !== undefined) continue;
      await this.#write(
        { absent: [], sets: [], enqueues: [value] },
        `deno-queue/${this.#database}/${value.id}`,
      );
      await this.#explained(kv.put(key, "", { contentType }));
    }
  }

  #write(message: DenoWrite, idempotencyKey?: string): Promise<readonly number[] | null> {
    return this.#explained(this.#target.write(denoWriteBytes(message), idempotencyKey));
  }

  async #explained<T>(request: Promise<T>): Promise<T> {
    try {
      return await request;
    } catch (error) {
      if (error instanceof KvError)
        throw this.#stopped(error.message, exitCodeOf(failureOf(error)));
      if (error instanceof TypeError) throw this.#stopped(error.message);
      throw error;
    }
  }

  #stopped(why: string, code: ExitCode = exitCodes.unreachable): StartError {
    return new StartError(`${why}; ${this.howToGoOn}`, code);
  }
}

/** A Deno KV database of the cluster. */
class DenoTarget {
  readonly kv: Client;
  readonly #path: string;
  readonly #databaseId: string;

  constructor(kv: Client, path: string, databaseId: string) {
    this.kv = kv;
    this.#path = path;
    this.#databaseId = databaseId;
  }

  /** Asks for the metadata of the database, as every client of KV Connect does. */
  static async find(
    { endpoints, keyspace }: DataTarget,
    database: string,
  ): Promise<Result<{ readonly target: DenoTarget }>> {
    const kv = directClient(endpoints, { keyspace, timeout: timeoutMs, eachNodeOnce: false });
    const path = database === "" ? "/" : `/deno/${encodeURIComponent(database)}`;
    const call = jsonPost(path, { supportedVersions: [2, 3] });
    const answer = await answered(() => kv.request(call));
    if (!answer.ok) return answer;
    const metadata = JSON.parse(new TextDecoder().decode(answer.bytes)) as {
      readonly databaseId: string;
      readonly endpoints: readonly { readonly url: string }[];
    };
    const { pathname } = new URL(metadata.endpoints[0]?.url ?? "", `http://kv${path}`);
    return { ok: true, target: new DenoTarget(kv, pathname, metadata.databaseId) };
  }

  /** Returns the numbers of the keys that exist already. Null if the write was done. */
  async write(
    message: Uint8Array,
    idempotencyKey: string | undefined,
  ): Promise<readonly number[] | null> {
    const call = this.#call("atomic_write", message);
    const once = idempotencyKey === undefined ? {} : { idempotencyKey };
    return failedChecksIn((await this.kv.request(call, once)).bytes);
  }

  #call(action: string, body: Uint8Array): RawRequest {
    const headers = {
      "Content-Type": "application/x-protobuf",
      "x-denokv-version": "3",
      "x-denokv-database-id": this.#databaseId,
    };
    return { method: "POST", path: `${this.#path}/${action}`, headers, body };
  }
}

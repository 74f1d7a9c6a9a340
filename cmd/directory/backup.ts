/** `kv backup`: downloads a backup from a node and verifies it before the file gets its name. */

import { counted } from "../../server/store/format/counted.ts";
import {
  createReadStream,
  createWriteStream,
  existsSync,
  linkSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { dirname, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { KvError } from "../../client/client.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { SqliteError } from "../../storage/sqlite/port.ts";
import { syncNamesIn } from "../process/synced-names.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { UsageError, exitCodes, StartError, type Report } from "../../node/process/exit.ts";
import { failureOf } from "../../node/outbound/answers.ts";
import { standardInputName } from "../../node/process/input.ts";
import { pausesForSignals } from "../process/interruption.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { directClient } from "../remote/direct-client.ts";
import { withTemporaryFile } from "../process/temporary-file.ts";
import { BackupParts } from "./backup-parts.ts";
import { untilSilent } from "../../client/values/time.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";
import { completeSync } from "../../storage/disk/file-sync.ts";

export interface BackupOptions {
  readonly file: string;
  readonly endpoints: readonly string[];
  /** The keyspaces to back up. Empty: all. */
  readonly keyspaces: readonly string[];
  /** Whether a standby uses the data that it has, without its source. Default: false. */
  readonly isLocal?: boolean;
  /** Whether a node may delete history to have room for the backup. Default: false. */
  readonly displacesHistory?: boolean;
  /** Whether an existing file may be replaced. */
  readonly replaces: boolean;
}

/**
 * A node may take minutes before it sends the first byte of a backup, and a frozen node accepts connections too.
 * So each node first has to answer a small request within this time.
 */
const presenceMs = 3_000;
/** The maximum time between two parts of the backup. */
const idleMs = 30_000;

export async function backup(options: BackupOptions): Promise<Report> {
  return options.file === standardInputName
    ? toStandardOutput(options)
    : toBackupFile(options, (path) => downloadBackup(options, path));
}

/** Uses a temporary file, so that the backup is verified before its first byte is printed. */
async function toStandardOutput(options: BackupOptions): Promise<Report> {
  if (process.stdout.isTTY) {
    throw new UsageError(
      "a backup cannot be printed on a terminal; name a file or redirect the output",
    );
  }
  return withTemporaryFile(async (path) => {
    await downloadBackup(options, path);
    const summary = await verified(path).catch((error: unknown) => {
      throw explainError(error, path);
    });
    for await (const chunk of createReadStream(path)) {
      if (!(await write(process.stdout, chunk as Buffer))) break;
    }
    for (const line of summary) printStderr(line);
    return { lines: [], code: exitCodes.done };
  });
}

interface BackupTarget extends Pick<BackupOptions, "file" | "keyspaces"> {
  /** Whether an existing file may be replaced. Null: it may not, and the command has no flag for that. */
  readonly replaces: boolean | null;
}

/** `fill` writes and syncs a temporary file, which gets its name after it is verified. */
export async function toBackupFile(
  options: BackupTarget,
  fill: (temporary: string) => Promise<void>,
): Promise<Report> {
  const { file, replaces } = options;
  const path = resolve(file);
  const there = statSync(path, { throwIfNoEntry: false });
  if (there !== undefined && !replaces) {
    const other = replaces === null ? "" : ", or --force to replace it";
    throw new StartError(`${path} already exists; use another name${other}`);
  }
  if (there !== undefined && !there.isFile()) {
    throw new StartError(`${path} is not a regular file; use another name`);
  }
  if (!existsSync(dirname(path)))
    throw new StartError(`${dirname(path)} does not exist; create it first`);
  const pause = pausesForSignals();
  return withTemporaryFile(async (temporary) => {
    await fill(temporary);
    const [summary, ...more] = await verified(temporary);
    // Handles a signal that has arrived during the verification.
    await pause();
    // Another process may have created the file in the meantime.
    if (replaces) renameSync(temporary, path);
    else renameWithoutReplacing(temporary, path);
    syncNamesIn(dirname(path));
    return { lines: [`${path}: ${summary}`, ...more], code: exitCodes.done };
  }, dirname(path)).catch((error: unknown) => {
    throw explainError(error, path);
  });
}

/** Renames the file, but throws EEXIST if the new name already exists. */
function renameWithoutReplacing(temporary: string, path: string): void {
  try {
    linkSync(temporary, path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Some file systems do not support links.
    if (code !== "EPERM" && code !== "ENOTSUP" && code !== "EOPNOTSUPP") throw error;
    renameSync(temporary, path);
    return;
  }
  rmSync(temporary);
}

interface Download extends Pick<
  BackupOptions,
  "endpoints" | "keyspaces" | "isLocal" | "displacesHistory"
> {
  /** Selects one shard instead of `keyspaces`. */
  readonly shard?: { readonly name: string; readonly number: number } | null;
}

/** Asks one node after the other, unless a node refuses the backup. */
export async function downloadBackup(options: Download, path: string): Promise<void> {
  const reasons: string[] = [];
  for (const endpoint of options.endpoints) {
    try {
      return await fetchFrom(endpoint, options, path);
    } catch (error) {
      if (!(error instanceof StartError) || error.exitCode !== exitCodes.unreachable) throw error;
      reasons.push(error.message);
    }
  }
  throw new StartError(reasons.join("; ") || "there are no endpoints", exitCodes.unreachable);
}

/** Throws a `StartError`. Its exit code is `unreachable` if another node may succeed. */
async function fetchFrom(
  endpoint: string,
  { keyspaces, isLocal = false, displacesHistory = false, shard }: Download,
  path: string,
): Promise<void> {
  const { host } = new URL(endpoint);
  const fail = (error: unknown): never => {
    if (!KvError.is(error)) throw error;
    const { status } = error;
    const { detail: message } = failureOf(error);
    const detail = message.startsWith(host) ? message : `${host}: ${message}`;
    const isRefused = status !== null && status < 500;
    throw new StartError(detail, isRefused ? exitCodes.refused : exitCodes.unreachable);
  };
  const present = directClient([endpoint], { timeout: presenceMs });
  await present.request({ method: "GET", path: "/livez" }).catch(fail);
  const given = new AbortController();
  // The client library has no call for the backup of one shard.
  const transport = new HttpTransport();
  const route = shard && `${endpoint}/keyspaces/${shard.name}/shards/${shard.number}/v1/backup`;
  const fetch: HttpTransport["fetch"] = (url, init) =>
    transport.fetch(route && url.includes("/v1/backup") ? route + new URL(url).search : url, init);
  const { cluster } = directClient([endpoint], {}, { fetch });
  const level = isLocal ? "local" : "linearizable";
  const asked = {
    keyspaces: shard ? [] : keyspaces,
    level,
    displaceHistory: displacesHistory,
  } as const;
  const bytes = await cluster.backup({ ...asked, signal: given.signal }).catch(fail);
  const sink = createWriteStream(path, { flags: "w", mode: 0o600, flush: true });
  try {
    await pipeline(receivedFrom(host, untilSilent(bytes, idleMs, given)), sink);
  } finally {
    given.abort();
    transport.close();
  }
  completeSync(path);
}

/** Tells the errors of the connection from the errors of the file, which another node would not prevent. */
async function* receivedFrom<T>(host: string, chunks: AsyncIterable<T>): AsyncGenerator<T, void> {
  try {
    yield* chunks;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const detail = `${host}: the connection was lost (${code ?? String(error)})`;
    throw new StartError(detail, exitCodes.unreachable);
  }
}

/** Verifies every page and row. Returns a summary of the content, with a line for each further group. */
async function verified(path: string): Promise<string[]> {
  const place = { disk: new NodeDisk(), driver: await loadSqlite(), path };
  const file = new BackupParts({ ...place, unpackIn: dirname(dirname(path)) });
  const lines: string[] = [];
  for (const part of file.parts) {
    await file.read(part, ({ head: { applied, clusterId } }, rowCount) => {
      const isOneOfSeveral = file.parts.some(
        (each) => each.keyspace === part.keyspace && each.shard > 0,
      );
      const shard = isOneOfSeveral ? `, shard ${part.shard}` : "";
      const name = part.keyspace === defaultKeyspace ? "" : `keyspace ${part.keyspace}${shard}: `;
      const cluster = lines.length === 0 ? ` of cluster ${clusterId}` : "";
      const rows = counted(rowCount, "row", "rows");
      lines.push(`${name}${rows}${cluster}, as of entry ${applied.appliedIndex}`);
    });
  }
  file.warnOfCuts();
  return lines;
}

function explainError(error: unknown, path: string): unknown {
  if (error instanceof StateDamaged || error instanceof SqliteError) {
    return new StartError(`the received backup is damaged: ${error.detail}; try again`);
  }
  const { code } = error as NodeJS.ErrnoException;
  if (error instanceof StartError || typeof code !== "string") return error;
  if (code === "EEXIST")
    return new StartError(`${path} was created in the meantime; use another name`);
  return new StartError(`${path} cannot be written (${code}); use another path`);
}

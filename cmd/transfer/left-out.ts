/** Finds the data of an export's prefix that is not in keys. Series and data of Deno KV stop the export, unless a flag skips them. */

import type { DataTarget } from "../../node/config/endpoints.ts";
import { exitCodeOf, exitCodes, StartError } from "../../node/process/exit.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { readSeriesNames } from "../../server/features/series/commands.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { hasDenoKeys } from "./deno-import.ts";

export interface Skipped {
  readonly series: boolean;
  readonly denoKv: boolean;
}

interface Selection {
  readonly target: DataTarget;
  readonly prefix: string;
  /** Whether the cluster has a feature. */
  readonly has: (feature: string) => boolean;
  readonly skipped: Skipped;
}

/** The names of the data that the export leaves out. Throws a `StartError`. */
export async function leftOut(store: RemoteStore, selection: Selection): Promise<string[]> {
  const { target, prefix, has, skipped } = selection;
  const hasSeries = has("series") && (await hasSeriesBelow(store, prefix));
  const mayHaveDeno =
    has("deno-kv") &&
    store.layout === null &&
    (prefix.startsWith("deno/") || "deno/".startsWith(prefix));
  const found = [];
  if (hasSeries && !skipped.series) found.push({ name: "series", flag: "--skip-series" });
  if (mayHaveDeno && !skipped.denoKv && (await hasDatabaseBelow(target, prefix)))
    found.push({ name: "data of Deno KV", flag: "--skip-deno-kv" });
  if (found.length > 0) {
    const names = found.map(({ name }) => name).join(" and ");
    const flags = found.map(({ flag }) => flag).join(" ");
    throw new StartError(
      `the export would lack ${names}; use kv backup, or add ${flags} to export only the keys`,
      exitCodes.refused,
    );
  }
  return [
    ...(hasSeries ? ["series"] : []),
    ...(mayHaveDeno ? ["any databases of Deno KV (except their queues)"] : []),
    ...(has("tokens") && prefix === ""
      ? ["any tokens, leases, locks and results for idempotency keys"]
      : []),
  ];
}

async function hasSeriesBelow(store: RemoteStore, prefix: string): Promise<boolean> {
  const found = await sendOperation(store, readSeriesNames, { names: true, prefix, limit: 1 });
  return found.ok ? found.answer.names.length > 0 : absent(found);
}

/** A node does not list its databases. So only the one at `/`, or the one that the prefix names, is found. */
async function hasDatabaseBelow(target: DataTarget, prefix: string): Promise<boolean> {
  const [, database] = "deno/".startsWith(prefix)
    ? ["", ""]
    : (/^deno\/([^/]*)\/?$/.exec(prefix) ?? []);
  if (database === undefined) return false;
  const found = await hasDenoKeys(target, database);
  return found.ok ? found.hasKeys : absent(found);
}

/** Data that the token may not read, or that cannot have this name, is no part of the export. Other failures end it. */
function absent(failure: Failure): false {
  if (["forbidden", "bad_request", "not_found", "not_implemented"].includes(failure.code))
    return false;
  throw new StartError(failure.detail, exitCodeOf(failure));
}

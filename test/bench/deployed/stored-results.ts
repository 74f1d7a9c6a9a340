/**
 * A backup with a token, and with the results that the client library's writes under this token have left.
 *
 * A single node does the fill. The results expire about ten minutes after it, because a restore counts the age of its data. So
 * each cluster gets a new backup. Until then no result is deleted, whereas a cluster under steady load deletes one result for
 * each new one.
 */

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { BenchCluster } from "../cluster.ts";
import { bearerHeaders, originAt } from "./access.ts";
import { loadLibrary } from "./library.ts";

export interface KvVersion {
  readonly executable: string;
  /** Its `client/client.ts`. Default: the client of this version. */
  readonly client?: string | undefined;
}

interface Filling extends KvVersion {
  readonly origin: string;
  readonly token: string;
}

const writesAtOnce = 1_000;
/** The last 8 random bytes of an idempotency key of the library. */
const randomPart = /[\da-f]{16}(?![\da-f])/;

/**
 * Calls that share a request also share a result, unless each has its own idempotency key. So one call goes alone, and
 * the next calls copy the key that the library has made for it, with other random digits.
 */
async function storeResults({ client, origin, token }: Filling, count: number): Promise<void> {
  const { connect } = await loadLibrary(client);
  let sample = "";
  const options = { token, timeout: "1m" } as const;
  const kv = connect([origin], options);
  // A client with the option `fetch` shares no requests.
  const observed = connect([origin], {
    ...options,
    fetch(url, init) {
      sample = new Headers(init.headers).get("Idempotency-Key") ?? sample;
      return fetch(url, init);
    },
  });
  for (let left = count; left > 0; left -= writesAtOnce) {
    await observed.put("filler", "");
    if (!randomPart.test(sample)) throw new Error(`the key "${sample}" has no random part`);
    const copies = Array.from({ length: Math.min(left, writesAtOnce) - 1 }, (_, at) => {
      const idempotencyKey = sample.replace(randomPart, randomBytes(8).toString("hex"));
      return kv.put(`filler/${at}`, "", { idempotencyKey });
    });
    await Promise.all(copies);
  }
  kv.close();
  observed.close();
  if (count > 0) console.error(`stored ${count} results under keys such as ${sample}`);
}

/** Returns the token. */
export async function writeBackup(
  version: KvVersion,
  count: number,
  file: string,
): Promise<string> {
  const cluster = await BenchCluster.start(1, [], version.executable);
  try {
    const origin = originAt((await cluster.leader()).httpPort);
    const run = (words: readonly string[], token?: string): string =>
      execFileSync(version.executable, [...words, "--endpoints", origin], {
        env: { ...process.env, KV_TOKEN: token },
        encoding: "utf8",
        stdio: "pipe",
      });
    const token = run(["token", "create", "bench", "--admin"]).trim();
    await storeResults({ ...version, origin, token }, count);
    run(["backup", file], token);
    return token;
  } finally {
    cluster.end();
  }
}

/** Counts the results that are kept for ten minutes. */
export async function storedResultCount(cluster: BenchCluster): Promise<number> {
  const origin = originAt((await cluster.leader()).httpPort, cluster.access);
  const response = await fetch(`${origin}/metrics`, { headers: bearerHeaders(cluster.access) });
  const [, count] = /^kv_idempotency_keys\{life="short"\} (\d+)/m.exec(await response.text()) ?? [];
  if (count === undefined) throw new Error("the leader does not report kv_idempotency_keys");
  return Number(count);
}

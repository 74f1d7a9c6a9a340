/**
 * The data on which a transcript plays, and the names for everything that differs between runs.
 *
 * While a key has a TTL, the node adds a time stamp to its log every second. So revisions depend on the speed of the
 * machine. A transcript has `#1` for the first write, `#2` for the second, and so on, without the time stamps. The log
 * is filled up first, so that a revision differs from other numbers and always has three digits.
 *
 * A case can also use these:
 *
 *   $http, $raft     the addresses of the node
 *   $spare1, $spare2 addresses on which nothing listens
 *   $cluster         the id of the cluster
 *   $reader, …       a token of `rightsOfTokens`
 *   $job, $cursor    the last job token, and the last cursor, in an answer
 *   $hour            the beginning of the last full hour, in seconds since 1970
 *   {ab*3}           ababab
 */

import { createHash } from "node:crypto";
import * as assert from "uvu/assert";
import { formationMs } from "../e2e/cluster.ts";
import { ScopedConnection, type HttpQuestion, type ReceivedAnswer } from "../e2e/http.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";

/** The node allows pages of this origin. */
export const allowedOrigin = "https://app.example";

/** Above all HTTP status codes. */
const firstRevision = 600;
const fillConnections = 20;

const rightsOfTokens = {
  admin: { admin: true },
  writer: { write: true },
  reader: { read: true },
  other: { write: ["other/"] },
  monitor: { monitor: true },
  watcher: { watch: true },
};
const tokenNames = Object.keys(rightsOfTokens);
const tokenIdOf = (name: string): string => `aaaaaaaaaaa${tokenNames.indexOf(name)}`;
const tokenOf = (name: string): string => `kv_${tokenIdOf(name)}_${name.padEnd(43, "x")}`;

const jobToken = /(?:_r\d{3}w?\.|\b)\d{14}(?:\.\d{14})?-(?:[0-9a-f]{20}|[a-z]+)\b/g;

/** What differs between runs, in JSON and in text. */
const varying: readonly (readonly [RegExp, string])[] = [
  [/kv_[0-9a-f]{12}_[\w-]{43}/g, "<token>"],
  [jobToken, "<job>"],
  [/\b[0-9a-f]{32}\b/g, "<id>"],
  [/\b[0-9a-f]{20}\b/g, "<job id>"],
  [/(?<![-:])\b(?!a{11})[0-9a-f]{12}\b(?!-)/g, "<token id>"],
  [/\b20\d\d-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?/g, "<date>"],
  [/(?<![\w.])[12]\d{12}\b/g, "<time>"],
  [/("(?:version|gitCommit|stateHash)": ?)(?:"[^"]*"|null)/g, '$1"…"'],
  [
    /("(?:uptimeSeconds|freeBytes|residentBytes|ageMs|tookMs|atMs|dueInMs|oldestDueMs|lagMs|snapshotIndex|receivedBytes|totalBytes|unsyncedBytes|watermarkBytes(?:Min)?|history(?:Part)?Bytes)": ?)[\d.e-]+/g,
    "$1…",
  ],
  [/("(?:counts)": ?)\[[^\]]*\]/g, "$1[…]"],
  // The standby's own report may be on its way during the promotion.
  [/(?:,"warning":"|^! warning: )the source still answers, and has 1 entry [^"\n]*["\n]/gm, ""],
  [/(x-kv-age: )\d+/g, "$1…"],
  [/\d+( seconds ahead| MiB free)/g, "…$1"],
  [/is ready \(\d+ ms\)/g, "is ready (… ms)"],
  [/\b\d+\.\d+ (ms|s|MB)\b/g, "… $1"],
  [/\b(?:2 h 0 min|1 h 5\d min)/g, "<2h>"],
  [/\b(?:1 h 0 min|5\d min \d+ s)/g, "<1h>"],
  [/^(state +|version +|synced +data up to entry ).*/gm, "$1…"],
];

/** A time to live in a transcript is a whole number of hours, and a run takes less than ten minutes. */
function roundedUp(ms: number): string {
  const hours = Math.ceil(ms / 3_600_000);
  return hours * 3_600_000 - ms < 600_000 ? `<${hours}h>` : String(ms);
}

export abstract class RecordedData {
  readonly #variables = new Map<string, string>();
  /** The revision of `#0`, `#1` and so on. */
  readonly #writes = [firstRevision];
  /** The revision up to which `#writes` is complete. */
  #known = firstRevision;

  /** The port of the node that gets the cases. */
  abstract readonly httpPort: number;
  /** The token with all rights. Null while the cluster is open. */
  abstract token: string | null;
  /** Sends a request with `token`. */
  abstract ask(method: string, target: string, question?: HttpQuestion): Promise<ReceivedAnswer>;
  /** The target that is sent for that of a case. */
  abstract targetOf(target: string): string;
  /** The rights that allow in the recorded data what `rights` allows in `default`. */
  protected abstract rightsOf(rights: object): object;
  protected abstract appliedIndex(): Promise<number>;

  /** Call it before the first case. */
  protected async prepare(scope: Scope, clusterId: string): Promise<void> {
    await this.#fillLog(scope);
    for (const name of tokenNames) this.define(name, tokenOf(name));
    this.define("cluster", clusterId);
    this.define("hour", String(Math.floor(Date.now() / 3_600_000 - 1) * 3_600));
  }

  define(name: string, value: string): void {
    this.#variables.set(name, value);
  }

  /** Creates the tokens. From then on, the cluster rejects requests without a token. */
  async close(): Promise<void> {
    for (const [name, given] of Object.entries(rightsOfTokens)) {
      const rights = this.rightsOf(given);
      const sha256 = createHash("sha256").update(tokenOf(name)).digest("hex");
      const body = JSON.stringify({ name, rights, ttl: "10h", id: tokenIdOf(name), sha256 });
      const headers = { "content-type": "application/json" };
      const answer = await this.ask("POST", "/v1/tokens", { headers, body });
      assert.is(answer.status, 201, answer.text);
      this.token = tokenOf("admin");
    }
  }

  /** Revokes the tokens. */
  async revokeTokens(): Promise<void> {
    for (const name of this.token === null ? [] : tokenNames.toReversed()) {
      assert.is((await this.ask("DELETE", `/v1/tokens/${tokenIdOf(name)}`)).status, 200);
    }
    this.token = null;
  }

  /** Replaces the names in a case with their values. */
  async expand(text: string): Promise<string> {
    if (/#\d/.test(text)) await this.#readLog();
    return text
      .replaceAll(/#(\d+)/g, (name, at) => String(this.#writes[Number(at)] ?? name))
      .replaceAll(/\$(spare\d|[a-z]+)/gi, (whole, name) => this.#variables.get(name) ?? whole)
      .replaceAll(/\{([^{}*]+|\{[^{}]*\},)\*(\d+)\}/g, (_, part, times) => part.repeat(times));
  }

  /** Keeps the values of an answer that later cases can use. */
  remember(answer: string): void {
    const job = answer.match(jobToken)?.at(-1);
    if (job !== undefined) this.define("job", job);
    const cursor = /"cursor": ?"([^"]+)"/.exec(answer)?.[1];
    if (cursor !== undefined) this.define("cursor", cursor);
  }

  /** Replaces what differs between runs with names. */
  async normalise(answer: string): Promise<string> {
    let text = answer.replaceAll(/(.)\1{99,}/g, (run, first) => `{${first}*${run.length}}`);
    for (const [name, value] of this.#variables) {
      if (!/^(?:job|cursor|hour)$/.test(name)) text = text.replaceAll(value, `$${name}`);
    }
    for (const [pattern, name] of varying) text = text.replaceAll(pattern, name);
    text = text
      .replaceAll(/(?<="(?:ttlMs|remainingMs)": ?)\d+/g, (ms) => roundedUp(Number(ms)))
      .replaceAll(/(?<=x-ttl: )[\d.]+/g, (seconds) => roundedUp(1_000 * Number(seconds)));
    const revision = /(?<![\w*]|\d[.,])[6-9]\d\d(?!\w|[.,]\d{4}|\.\d)/g;
    const numbers = text.match(revision) ?? [];
    if (numbers.some((number) => Number(number) > this.#known)) await this.#readLog();
    return text.replaceAll(revision, (number) =>
      Number(number) > this.#known
        ? number
        : `#${this.#writes.findLastIndex((write) => write <= Number(number))}`,
    );
  }

  async #fillLog(scope: Scope): Promise<void> {
    const applied = (): Promise<number> => this.appliedIndex();
    const missing = firstRevision - (await until("the first entry", formationMs, applied));
    const connections: ScopedConnection[] = [];
    for (let at = 0; at < fillConnections; at++) {
      const connection = await ScopedConnection.open(scope, this.httpPort);
      connections.push(connection);
      const count = Math.floor((missing + at) / fillConnections);
      connection.write(
        `DELETE ${this.targetOf("/v1/kv/fill")} HTTP/1.1\r\nHost: localhost\r\n\r\n`.repeat(count),
      );
    }
    const successes = () => connections.flatMap(({ received }) => received.match(/ 200 OK/g) ?? []);
    await until("the log is filled", formationMs, () => successes().length === missing);
    // On a slow machine, the leader has added an entry of its own meanwhile.
    this.#known = await applied();
    this.#writes[0] = this.#known;
  }

  async #readLog(): Promise<void> {
    const appliedIndex = await this.appliedIndex();
    while (this.#known < appliedIndex) {
      const trace = await this.ask("GET", this.targetOf(`/v1/trace/${++this.#known}`));
      // The number of these entries depends on the time.
      const isTimed =
        trace.json()["operation"] === "expire" || /kv-standby\/|token\/closed/.test(trace.text);
      if (!isTimed) this.#writes.push(this.#known);
    }
  }
}

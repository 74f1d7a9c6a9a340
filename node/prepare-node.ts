/** Prepares a node for the program around it: for `kv/node`, and for the services of `kv/service`. */

import { resolve } from "node:path";
import { Client } from "../client/client.ts";
import type { NodeConfig } from "./config/node-config.ts";
import { DirectoryInUse } from "./process/exit.ts";
import { fatalMessage } from "./process/fatal-error.ts";
import { forgetNode, replaceEarlier, sharesDirectory, type OwnNode } from "./process/own-nodes.ts";
import { requireRuntime } from "./process/version.ts";
import { withTurns } from "./http/event-loop-turns.ts";
import { localFetch, localOrigin, LocalRequests } from "./http/local-fetch.ts";
import { NodeServer } from "./node-server.ts";
import { finishCalls, finishJobs } from "./running/last-jobs.ts";
import type { NodeServerOptions } from "./running/server-options.ts";
import type { EmbeddedNode } from "./options.ts";
import { loggedBlockMs } from "../server/protocol/block-notice.ts";
import { formatAddress } from "../server/socket/address.ts";
import { logText } from "./process/log-text.ts";
import { printStderr } from "./process/output.ts";
import { keepingAlive } from "./process/real-time.ts";
import { heldResponse } from "./single/held-response.ts";
import type { SkippingClock } from "./single/skipping-clock.ts";
import type { TemporaryDirectory } from "./single/temporary-directory.ts";
import { skippables } from "./single/time-skips.ts";
import { jobGuard } from "./watchdog/job-guard.ts";
import { ThreadWatchdog, type Watchdog } from "./watchdog/watchdog.ts";

export interface NodeSetup extends Pick<
  NodeServerOptions,
  "hasHttp" | "observe" | "print" | "replace" | "warnings"
> {
  /** Throws if the options are wrong. */
  readonly config: () => NodeConfig;
  /** Changes the sentence of an error, for example its names of options. */
  readonly worded: (sentence: string) => string;
  /** Whether the runtime shows errors to a user of the program, who needs a sentence and no stack. */
  readonly isForUser: boolean;
  /** Set for a single node. */
  readonly ownClock?: SkippingClock;
  /** Set for a single node without `dataDir`. */
  readonly temporary?: TemporaryDirectory;
}

export interface PreparedNode {
  readonly node: EmbeddedNode;
  readonly server: NodeServer;
  readonly watchdog: Watchdog;
  /** Aborts when the node begins to stop: by `stop`, after its removal, or for a reloaded program. */
  readonly stopping: AbortSignal;
  /** Resolves when the ports are open. */
  readonly start: () => Promise<void>;
}

/** Throws if the options are wrong. Nothing is opened before `start`. A stop waits for `begunCalls`: the running alarms and messages. */
export function prepareNode(
  setup: NodeSetup,
  begunCalls: () => readonly Promise<unknown>[] = () => [],
): PreparedNode {
  const failure = Promise.withResolvers<never>();
  // Without this, the runtime would end a program that does not look at `failed`.
  failure.promise.catch(() => {});
  const publicError = (cause: unknown): Error => {
    const sentence = fatalMessage(cause).line.replace(/^kv: /, "");
    const reason = new Error(setup.worded(sentence), setup.isForUser ? {} : { cause });
    if (setup.isForUser) reason.stack = `Error: ${reason.message}`;
    return reason;
  };
  let hasFailed = false;
  let isRemoved = false;
  const server = created(setup, publicError, (error) => {
    hasFailed = true;
    server.halt();
    const reason = publicError(error);
    setup.print(`kv: ${logText(reason.message)}`);
    failure.reject(reason);
  });
  const ask = localFetch(() => server.http.own.app);
  const watchdog = watchdogOf(server, setup);
  const guard = jobGuard({ watchdog, blocked: server.blocked, clock: server.clock });
  const local = new LocalRequests(() => server.http.own.direct, guard);
  const kv = new Client(
    localOrigin,
    { discover: false, fetch: (url, init) => withTurns(ask(url, init)) },
    local,
  );
  const { ownClock, temporary } = setup;
  if (ownClock && temporary)
    skippables.set(kv, { clock: ownClock, server, workers: local.workers, holds: new Set() });
  const stopping = new AbortController();
  const shutDown = async (): Promise<void> => {
    stopping.abort();
    const canWrite = !hasFailed && !isRemoved;
    const calls = begunCalls();
    const finishing = [
      ...(canWrite && !local.workers.isEmpty ? [finishJobs(local.workers, server)] : []),
      ...(canWrite && calls.length > 0 ? [finishCalls(calls, server.clock)] : []),
    ];
    if (finishing.length > 0) await Promise.all(finishing);
    kv[Symbol.dispose]();
    await server.shutDown();
    await watchdog.stop();
    // A node that has failed keeps its files open.
    if (!hasFailed) forgetNode(own);
  };
  // A second signal must not let the program end before the first stop is complete.
  let stopped: Promise<void> | undefined;
  const stop = (): Promise<void> =>
    (stopped ??= keepingAlive(shutDown()).finally(() => temporary?.remove()));
  const endAfterRemoval = async (): Promise<void> => {
    await server.removed;
    isRemoved = true;
    await stop();
    failure.reject(new Error(`node ${server.id} was removed from the cluster`));
  };
  void endAfterRemoval();
  const { directory, httpListen, isSingle, raftListen, tls } = server.config;
  const url = `${tls ? "https" : "http"}://${formatAddress(httpListen)}`;
  const hasPort = !isSingle || setup.hasHttp;
  const fetch: EmbeddedNode["fetch"] = (request) => server.http.fetch(request);
  const node: EmbeddedNode = {
    id: server.id,
    ...(isSingle && setup.hasHttp && { url }),
    kv,
    failed: failure.promise,
    ready: () => Promise.race([server.ready(), failure.promise]),
    fetch: hasPort ? fetch : (request) => heldResponse(fetch(request)),
    stop,
    [Symbol.asyncDispose]: stop,
  };
  let started = Promise.resolve();
  const { host, port } = isSingle ? httpListen : raftListen;
  const own: OwnNode = {
    directory: resolve(directory),
    address: hasPort ? `${host}:${port}` : null,
    isSingle,
    stop: () => {
      // The watches of a member end with `aborted`.
      local.isReplaced = isSingle;
      return started.then(stop, () => {});
    },
  };
  const open = async (): Promise<void> => {
    try {
      await replaceEarlier(own, (text) => server.log.warn(text));
      temporary?.create();
      await server.start();
      if (!temporary) server.guardLock();
    } catch (error) {
      await server.abandon();
      await watchdog.stop();
      forgetNode(own);
      temporary?.remove();
      if (!(error instanceof DirectoryInUse)) throw publicError(error);
      if (sharesDirectory(own)) throw publicError(new DirectoryInUse(usedHere(directory)));
      throw publicError(
        isSingle ? new DirectoryInUse(`${error.message}; ${sharingAdvice}`) : error,
      );
    }
  };
  return { node, server, watchdog, stopping: stopping.signal, start: () => (started = open()) };
}

/** The watchdog cannot call the `log` of a program. So it writes to standard error even then, but only about a block of this length. */
const lastingBlockMs = 10_000;

function watchdogOf(server: NodeServer, { print }: NodeSetup): ThreadWatchdog {
  const { logFormat, logLevel } = server.config;
  return new ThreadWatchdog({
    contacts: () => server.contacts,
    warn: (text) => server.log.warn(text),
    isJson: logFormat === "json",
    printMs: print === printStderr && logLevel !== "error" ? loggedBlockMs : lastingBlockMs,
  });
}

const sharingAdvice =
  "if the program has several processes, as Next.js does, run the node with `http` in a separate script, and use `connect`";

const usedHere = (directory: string): string =>
  `${directory} is in use by another node of this process; stop that one first, or if it has failed, start the process again`;

/** With jsdom, the pool `vmThreads` of Vitest lacks these globals. Watches and backups need them. */
function supplyWebStreams(): void {
  for (const name of ["ReadableStream", "TransformStream", "TextDecoderStream"] as const) {
    if (!(name in globalThis))
      Reflect.set(globalThis, name, process.getBuiltinModule("node:stream/web")[name]);
  }
}

function created(
  setup: NodeSetup,
  publicError: (cause: unknown) => Error,
  failed: (error: unknown) => void,
): NodeServer {
  try {
    requireRuntime();
    supplyWebStreams();
    return new NodeServer({
      ...setup,
      config: setup.config(),
      failed,
      programLimits: {},
      leadershipChanged: () => {},
    });
  } catch (error) {
    throw publicError(error);
  }
}

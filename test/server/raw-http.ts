/** A listener around a `TestStore`, and sockets that send it bytes no HTTP client would send. */

import { connect, type Socket } from "node:net";
import { brotliCompressSync } from "node:zlib";
import type { OperationsPort } from "../../server/api/access/client-port.ts";
import { notValid } from "../../server/api/access/refusals.ts";
import { Gate, type GateOptions } from "../../server/api/access/gate.ts";
import { nodeId } from "../../server/raft/entry.ts";
import type { Admission } from "../../server/api/http/admission.ts";
import { unknownKeyspace } from "../../server/api/operations/keyspace-request.ts";
import { DiskRoom } from "../../server/replica/sharing/disk-room.ts";
import { Backups } from "../../server/replica/requests/backups.ts";
import { portsOfStore } from "../../server/app/replica-store.ts";
import { bodyBytesMax, createApp, createDirect } from "../../server/app/app.ts";
import type { HttpOptions } from "../../server/api/operations/http-options.ts";
import { listen, type Listener, type ListenOptions } from "../../server/api/http/server.ts";
import type { Http1Limits } from "../../server/api/http/http-limits.ts";
import { withCorsHeaders } from "../../server/api/access/web-guard.ts";
import { Offer } from "../../server/domains/standby/offer.ts";
import { notStandby } from "../../server/store/standby.ts";
import { systemClock, systemRandom } from "../../node/process/system.ts";
import { noKeyspaces } from "../../server/store/keyspaces.ts";
import { noObjects, type ObjectPort } from "../../server/domains/objects/store/object-port.ts";
import { defaultLimits } from "../../server/limits.ts";
import { ResponseBudget } from "../../server/budget/response-budget.ts";
import { TestStore } from "./test-store.ts";
import { untilHolds } from "./until-holds.ts";

export interface TestServer {
  readonly store: TestStore;
  readonly port: number;
  readonly listener: Listener;
}

/** Of a node whose cluster has not formed. */
const offer = new Offer({
  ...{
    clock: systemClock,
    running: () => null,
    clusterId: () => null,
    directories: () => [],
    origin: () => null,
    asksForTokens: () => false,
    usesHttps: () => false,
  },
});
const html = "<!doctype html><title>console</title>";
export const testPage = {
  packed: brotliCompressSync(html).toString("base64"),
  policy: "default-src 'none'",
  tag: "page-1",
};

/** A gate around `store`. Without tokens, it lets every request in. */
export function gateOf(
  store: TestStore,
  operations: Partial<OperationsPort> = {},
  {
    objects = noObjects,
    ...more
  }: Pick<GateOptions, "audit" | "doubt" | "isStandby" | "masterTokens" | "othersAskForTokens"> & {
    readonly objects?: ObjectPort;
  } = {},
): Gate {
  return new Gate({
    table: store.tokenTable,
    open: {
      ...portsOfStore(store),
      objects,
      keyspaces: noKeyspaces,
      operations: {
        nodes: async () => ({ ok: true, answer: { nodes: [] } }),
        metrics: async () => ({ ok: true, text: "up 1\n" }),
        backup: () =>
          new Backups({
            clock: systemClock,
            room: new DiskRoom(systemClock, () => []),
            source: () => null,
          }).make(),
        uploadBackup: async ({ bytes }) => ({ ok: true, bytes: bytes.byteLength }),
        restoreKeyspace: async ({ name }) => unknownKeyspace(name),
        source: (isNewest) => offer.source(isNewest),
        follow: (asked) => offer.follow(asked),
        followers: () => offer.followers(),
        reportStandby: async () => ({ ok: true }),
        changeFollower: (change) => offer.changeFollower(change),
        standby: async () => notStandby,
        changeStandby: async () => notStandby,
        promote: async () => notStandby,
        ...operations,
      },
    },
    storeOf: (token) => store.ownedBy(token, notValid),
    refresh: () => store.refresh(),
    clock: systemClock,
    ...more,
  });
}

export function optionsOf(store: TestStore, options: Partial<HttpOptions> = {}): HttpOptions {
  return {
    gate: gateOf(store),
    nodeId: nodeId(1),
    notReady: () => null,
    version: "1.2.3",
    wallMs: () => store.clock.wallMs(),
    random: systemRandom,
    replica: store,
    responses: new ResponseBudget(defaultLimits, systemClock),
    page: async () => testPage,
    hosts: new Set(["localhost", "127.0.0.1"]),
    origins: new Set(["https://friend.example"]),
    ...options,
  };
}

export function appOf(store: TestStore, options: Partial<HttpOptions> = {}) {
  return createApp(optionsOf(store, options));
}

export interface ServeOptions {
  readonly http?: Partial<HttpOptions>;
  readonly limits?: Partial<Http1Limits>;
  readonly admission?: Admission;
  readonly port?: number;
}

/** To serve `store` as a node does. */
export function listenOptions(store: TestStore, options: ServeOptions = {}): ListenOptions {
  const { admission, http = {}, limits = {}, port = 0 } = options;
  const given = optionsOf(store, http);
  const app = createApp(given);
  return {
    direct: createDirect(given, { mayThrow: true }),
    fetch: (request, env) => app.fetch(request, env),
    readable: (head, refusal) => withCorsHeaders(head, refusal, given),
    // The server would continue, and the test might pass.
    onBug: (error) =>
      queueMicrotask(() => {
        throw error;
      }),
    bodyBytesMax,
    hostname: "127.0.0.1",
    port,
    clock: systemClock,
    responses: given.responses,
    limits,
    ...(admission === undefined ? {} : { admission }),
  };
}

export async function serveRows(
  limits: Partial<Http1Limits> = {},
  store = new TestStore(),
): Promise<TestServer> {
  const listener = await listen(listenOptions(store, { limits }));
  return { store, listener, port: listener.port };
}

export class RawConnection {
  received = "";
  closed = false;
  readonly socket: Socket;

  constructor(port: number) {
    this.socket = connect(port, "127.0.0.1");
    this.socket.setEncoding("latin1");
    this.socket.on("data", (chunk) => {
      this.received += chunk.toString();
    });
    this.socket.on("close", () => {
      this.closed = true;
    });
    this.socket.on("error", () => {});
  }

  send(text: string): this {
    this.socket.write(text, "latin1");
    return this;
  }

  /** The status of the last answer that has begun. */
  async status(): Promise<number> {
    await untilHolds("an answer came", () => /HTTP\/1\.1 \d+/.test(this.received) || this.closed);
    return Number([...this.received.matchAll(/HTTP\/1\.1 (\d+)/g)].at(-1)?.[1] ?? 0);
  }

  close(): void {
    this.socket.destroy();
  }
}

/** Sends one request as it stands and gives everything that comes back until the server closes. */
export async function exchange(port: number, text: string): Promise<string> {
  const connection = new RawConnection(port);
  connection.send(text);
  await untilHolds("the server closed", () => connection.closed);
  connection.close();
  return connection.received;
}

/** The text of a request on `target` whose answer ends the connection. */
export function requestText(method: string, target: string, more = "", body = ""): string {
  const head = `${method} ${target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n${more}`;
  const length = body === "" ? "" : `Content-Length: ${body.length}\r\n`;
  return `${head}${length}\r\n${body}`;
}

export function statusOfText(answer: string): number {
  return Number(/^HTTP\/1\.1 (\d+)/.exec(answer)?.[1] ?? 0);
}

/**
 * The program of `both-ways.test.ts`. It runs each case of one group with the client's own choice, and again over `fetch`.
 * Its servers do not keep the process alive. So the program ends too early if a call does not, and hangs if a free client does.
 *
 * Arguments: the group, and the file of the CA's key. The runtime trusts that CA.
 */

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { readFileSync } from "node:fs";
import http, { type IncomingMessage, type ServerResponse } from "node:http";
import { createSecureServer } from "node:http2";
import https, { type ServerOptions } from "node:https";
import type { AddressInfo, Server, Socket } from "node:net";
import tls, { type TLSSocket } from "node:tls";
import { connect, type Client, type ConnectOptions } from "../../../client/client.ts";
import {
  createCertificate,
  type CertificateOptions,
} from "../../../server/socket/certificates/certificate.ts";
import { kvErrorOf } from "../../client/errors.ts";

const [group = "", keyFile = ""] = process.argv.slice(2);
const isNode = !("Bun" in globalThis || "Deno" in globalThis);
const ca = {
  certificate: readFileSync(process.env["NODE_EXTRA_CA_CERTS"] ?? "", "utf8"),
  key: readFileSync(keyFile, "utf8"),
};
const about = { name: "test", serial: new Uint8Array([1]), fromMs: 0, untilMs: Date.UTC(2049, 0) };
const otherCa = createCertificate({ ...about, name: "other CA", hosts: null });

function pairOf(options: Partial<CertificateOptions> = {}): { cert: string; key: string } {
  const { certificate, key } = createCertificate({
    ...about,
    hosts: ["127.0.0.1"],
    ca,
    ...options,
  });
  return { cert: certificate, key };
}

interface Served {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

const respond = ({ response }: Served): void =>
  void response.writeHead(200, { "X-KV-Revision": "7" }).end("value");

/** A client and its server. The server holds the requests for the key `held`, and responds to all others. */
class Scene {
  readonly requests: IncomingMessage[] = [];
  readonly kv: Client;
  connections = 0;
  #onHeld: (served: Served) => void = () => {};

  constructor(server: Server, origin: string, options: ConnectOptions) {
    this.kv = connect(origin, { discover: false, timeout: 60_000, ...options });
    server.on("connection", (socket: Socket) => {
      this.connections++;
      socket.unref();
    });
    server.on("secureConnection", (socket: Socket) => socket.unref());
    server.on("request", (request: IncomingMessage, response: ServerResponse) => {
      if (request.url !== "/readyz") this.requests.push(request);
      if (request.url?.startsWith("/v1/kv/held") === true) this.#onHeld({ request, response });
      else respond({ request, response });
    });
  }

  /** Resolves to the next request that the server holds. */
  held(): Promise<Served> {
    return new Promise((resolve) => (this.#onHeld = resolve));
  }

  /** Only `fetch` sends a `User-Agent`. */
  get ways(): string[] {
    const wayOf = ({ headers }: IncomingMessage) => ("user-agent" in headers ? "fetch" : "sockets");
    return [...new Set(this.requests.map(wayOf))];
  }
}

interface Setting extends ServerOptions {
  readonly host?: string;
  readonly server?: Server;
  readonly client?: ConnectOptions;
}

interface Run {
  /** The way that the requests have to take. */
  readonly way: string;
  readonly open: (setting?: Setting) => Promise<Scene>;
}

type Cases = Readonly<Record<string, (run: Run) => Promise<void>>>;

async function serves({ way, open }: Run, setting?: Setting): Promise<Scene> {
  const scene = await open(setting);
  assert.equal((await scene.kv.put("a", "1")).revision, 7);
  assert.equal((await scene.kv.get("a"))?.text(), "value");
  assert.deepEqual(scene.ways, [way]);
  return scene;
}

async function refuses({ open }: Run, setting: Setting, advice: RegExp): Promise<void> {
  const scene = await open(setting);
  const { code, outcome, message } = await kvErrorOf(scene.kv.put("a", "1"));
  assert.deepEqual([code, outcome, scene.requests], ["unreachable", "not_applied", []]);
  assert.match(message, advice);
}

const serverNameOf = ({ requests }: Scene): unknown =>
  (requests[0]?.socket as TLSSocket | undefined)?.servername;

const demandsCertificate = { requestCert: true, ca: ca.certificate };

/** Runs with a global dispatcher of `undici` that has these options for TLS. */
async function withDispatcher(options: object, run: () => Promise<unknown>): Promise<void> {
  void new Response();
  const place = Symbol.for("undici.globalDispatcher.2");
  const before = Reflect.get(globalThis, place) as object;
  Reflect.set(globalThis, place, Reflect.construct(before.constructor, [{ connect: options }]));
  await run().finally(() => Reflect.set(globalThis, place, before));
}

const certificates: Cases = {
  "an IP address is checked, and is no server name": async (run) =>
    assert.equal(serverNameOf(await serves(run)), false),
  "a host name is sent as the server name": async (run) => {
    const setting = { ...pairOf({ hosts: ["localhost"] }), host: "localhost" };
    assert.equal(serverNameOf(await serves(run, setting)), "localhost");
  },
  "an unknown CA": (run) => refuses(run, pairOf({ ca: otherCa }), /trust the CA/),
  "another address": (run) => refuses(run, pairOf({ hosts: ["192.0.2.1"] }), /use a name/),
  "another host name": (run) => refuses(run, { host: "localhost" }, /use a name/),
  "an expired certificate": (run) => refuses(run, pairOf({ untilMs: 1e12 }), /renew/),
  "a missing client certificate": (run) => refuses(run, demandsCertificate, /send yours/),
  "a port without TLS": (run) => refuses(run, { server: http.createServer() }, /with http:\/\//),
  "the program replaces the default CAs": async (run) => {
    tls.setDefaultCACertificates([otherCa.certificate]);
    await serves(run, pairOf({ ca: otherCa }));
    await refuses(run, {}, /trust the CA/);
    tls.setDefaultCACertificates([ca.certificate]);
  },
  "a dispatcher trusts only its own CA": (run) =>
    withDispatcher({ ca: otherCa.certificate }, async () => {
      await serves({ ...run, way: "fetch" }, pairOf({ ca: otherCa }));
      await refuses(run, {}, /trust the CA/);
    }),
  "a dispatcher has a client certificate": (run) =>
    withDispatcher(pairOf(), () => serves({ ...run, way: "fetch" }, demandsCertificate)),
  "a proxy speaks only HTTP/2": async (run) => {
    await serves({ ...run, way: "fetch" }, { server: createSecureServer(pairOf()) });
  },
};

const wait = { wait: "1m", after: 1 } as const;
const listenersOf = (signal: AbortSignal): number => getEventListeners(signal, "abort").length;

/** Aborts a call while the server holds it. Resolves to its outcome when the server has seen the disconnect. */
async function abortedOutcome(
  scene: Scene,
  call: (signal: AbortSignal) => Promise<unknown>,
  reason: unknown = new Error("enough"),
): Promise<unknown> {
  const stop = new AbortController();
  const failing = kvErrorOf(call(stop.signal));
  const { request } = await scene.held();
  const closed = new Promise((resolve) => request.socket.ref().once("close", resolve));
  stop.abort(reason);
  const [{ code, cause, outcome }] = await Promise.all([failing, closed]);
  assert.deepEqual([code, cause, listenersOf(stop.signal)], ["aborted", reason, 0]);
  return outcome;
}

const calls: Cases = {
  "an abort before a write": async ({ open }) => {
    const scene = await open();
    const signal = AbortSignal.abort();
    const { code, outcome } = await kvErrorOf(scene.kv.put("a", "1", { signal }));
    assert.deepEqual([code, outcome, scene.connections], ["aborted", "not_applied", 0]);
  },
  "an abort during a write, a read, a list and a wait": async ({ open, way }) => {
    const scene = await open();
    const { kv } = scene;
    const list = { method: "GET", path: "/v1/kv/held?revision=1" } as const;
    const outcomes = [
      await abortedOutcome(scene, (signal) => kv.put("held", "1", { signal })),
      await abortedOutcome(scene, (signal) => kv.get("held", { signal })),
      await abortedOutcome(scene, (signal) => kv.request(list, { signal })),
      await abortedOutcome(scene, (signal) => kv.get("held", { ...wait, signal })),
    ];
    assert.deepEqual(outcomes, ["unknown", undefined, undefined, undefined]);
    assert.deepEqual([scene.requests.length, scene.ways], [4, [way]]);
  },
  "the reason of an abort is the error of a request that was not sent": async ({ open }) => {
    const scene = await open();
    const put = (signal: AbortSignal) => scene.kv.put("held", "1", { signal });
    assert.equal(await abortedOutcome(scene, put, new Error("connect ECONNREFUSED")), "unknown");
  },
  "an abort after a call does not end the next call": async ({ open }) => {
    const scene = await open();
    const stop = new AbortController();
    await scene.kv.put("a", "1", { signal: stop.signal });
    assert.equal(listenersOf(stop.signal), 0);
    const next = scene.kv.put("held", "1");
    const held = await scene.held();
    stop.abort();
    respond(held);
    await next;
    assert.equal(scene.requests.length, 2);
  },
  "a wait delays no call, and its abort closes no other connection": async ({ open }) => {
    const scene = await open();
    const stop = new AbortController();
    await scene.kv.put("a", "1");
    const waiting = kvErrorOf(scene.kv.get("held", { ...wait, signal: stop.signal }));
    await scene.held();
    await scene.kv.put("a", "2");
    stop.abort();
    await waiting;
    await scene.kv.put("a", "3");
    const [, , second, third] = scene.requests;
    if (scene.ways.includes("sockets")) assert.ok(second?.socket === third?.socket);
  },
  "a wait keeps the process alive": async ({ open, way }) => {
    const scene = await open();
    await scene.kv.get("a");
    const waiting = scene.kv.get("held", wait);
    setTimeout(respond, 20, await scene.held()).unref();
    assert.deepEqual([(await waiting)?.text(), scene.ways], ["value", [way]]);
  },
  "close() ends a wait": async ({ open }) => {
    const scene = await open();
    const waiting = kvErrorOf(scene.kv.get("held", wait));
    await scene.held();
    scene.kv.close();
    assert.equal((await waiting).code, "aborted");
  },
  "a write without an idempotency key loses its connection": async ({ open }) => {
    const scene = await open({ client: { idempotencyKeys: false } });
    const { signal } = new AbortController();
    const failing = kvErrorOf(scene.kv.put("held", "1", { signal }));
    (await scene.held()).request.socket.destroy();
    const { code, outcome } = await failing;
    assert.deepEqual([code, outcome, scene.requests.length], ["unreachable", "unknown", 1]);
    assert.equal(listenersOf(signal), 0);
  },
};

/** The test counts the connections of its proxy. */
const proxies: Cases = {
  "a call arrives": async (run) => {
    const isRead = process.env["NODE_USE_ENV_PROXY"] === "1";
    await serves(isRead ? { ...run, way: "fetch" } : run);
  },
};

async function runAll(cases: Cases, scheme: "http" | "https"): Promise<void> {
  const ownWay = isNode || scheme === "http" ? "sockets" : "fetch";
  const overFetch: ConnectOptions = { fetch: (url, init) => fetch(url, init) };
  for (const [way, options] of [[ownWay, {}] as const, ["fetch", overFetch] as const]) {
    const open = async ({ host = "127.0.0.1", server, client, ...more }: Setting = {}) => {
      server ??=
        scheme === "http" ? http.createServer() : https.createServer({ ...pairOf(), ...more });
      await once(server.listen(0, host), "listening");
      const { port } = server.unref().address() as AddressInfo;
      return new Scene(server, `${scheme}://${host}:${port}`, { ...options, ...client });
    };
    for (const [name, run] of Object.entries(cases)) {
      console.log(`${scheme}, ${way}: ${name}`);
      await run({ way, open });
    }
  }
}

if (group === "calls") await runAll(calls, "http");
await runAll({ certificates, calls, proxies }[group] ?? {}, "https");
console.log("done");

/** Better Auth and unstorage get the same answers from kv as from their own stores in memory. */

import { betterAuth, type BetterAuthOptions } from "better-auth";
import { memoryAdapter } from "better-auth/adapters/memory";
import { oneTimeToken } from "better-auth/plugins/one-time-token";
import { createStorage, type Storage } from "unstorage";
import httpDriver from "unstorage/drivers/http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { assertSameCalls, callMethod, type DrawnCall } from "../client/originals/call-log.ts";
import { withStore } from "../client/store.ts";

const keys = [
  "a",
  "a:b",
  "a/b/c",
  "ab",
  ":a::c:",
  "ä ö",
  "50%",
  "%2F",
  "a#b",
  "q?x=1",
  "a+b&c",
  "a\\b",
  "a$",
  "x.y",
];
const values = [1, 0, "", "text", "ä\n", "007", true, false, null, { a: [1] }, [], '{"a":1}'];

function drawForUnstorage(random: SeededRandom): DrawnCall {
  const [key, value] = [random.pick(keys), values[random.below(values.length)]];
  const some = keys.filter(() => random.below(6) === 0);
  const base = random.pick(["", "a", "a:b", "ä ö", "none"]);
  if (random.below(40) === 0) return ["clear"];
  return random.pick<DrawnCall>([
    ...([
      ["setItem", key, value],
      ["setItem", key, value],
      ["getItem", key],
      ["getItems", some],
    ] as const),
    ...([
      ["hasItem", key],
      ["removeItem", key],
      ["removeItem", key, { removeMeta: true }],
    ] as const),
    ...([
      ["getKeys", base],
      ["getKeys", base, { maxDepth: 1 }],
      ["clear", random.pick(["a", "none"])],
    ] as const),
    ["bytes", `raw:${key}`, Uint8Array.of(0, 255, random.below(256))],
  ]);
}

async function callUnstorage(storage: Storage, call: DrawnCall): Promise<unknown> {
  if (call[0] === "getKeys") return ((await callMethod(storage, call)) as string[]).sort();
  if (call[0] !== "bytes") return callMethod(storage, call);
  await storage.setItemRaw(call[1] as string, call[2]);
  // The `http` driver returns an `ArrayBuffer`.
  return new Uint8Array((await storage.getItemRaw(call[1] as string)) as ArrayBuffer);
}

test("unstorage", () =>
  withStore(async (_kv, _store, address) => {
    const random = new SeededRandom(1);
    const calls = Array.from({ length: 200 }, () => drawForUnstorage(random));
    const adapter = createStorage({
      driver: httpDriver({ base: `http://${address}/v1/unstorage/shop` }),
    });
    await assertSameCalls(calls, { adapter, original: createStorage(), make: callUnstorage });
  }));

/** A site with Better Auth, and browsers that each keep their cookie. */
class Site {
  readonly statuses = new Set<number>();
  readonly #handle: (request: Request) => Promise<Response>;
  readonly #cookies = new Map<number, string>();
  #oneTimeToken = "none";

  constructor(options: Pick<BetterAuthOptions, "secondaryStorage">) {
    const storage = options.secondaryStorage === undefined ? "memory" : "secondary-storage";
    const password = {
      hash: async (text: string) => text,
      verify: async (given: { hash: string; password: string }) => given.hash === given.password,
    };
    this.#handle = betterAuth({
      ...options,
      baseURL: "http://localhost:3000",
      secret: "a secret of more than thirty-two characters",
      database: memoryAdapter({ user: [], session: [], account: [], verification: [] }),
      emailAndPassword: { enabled: true, password },
      rateLimit: { enabled: true, storage, customRules: { "/**": { window: 3_600, max: 5 } } },
      plugins: [oneTimeToken()],
      logger: { disabled: true },
      telemetry: { enabled: false },
    }).handler;
  }

  /** Resolves to the parts of the answer that are not random. */
  async visit(path: string, browser: number, given: object | null): Promise<unknown> {
    const headers = {
      ...{ cookie: this.#cookies.get(browser) ?? "", origin: "http://localhost:3000" },
      ...{ "content-type": "application/json", "x-forwarded-for": `203.0.113.${browser}` },
    };
    const body = JSON.stringify(path.endsWith("/verify") ? { token: this.#oneTimeToken } : given);
    const init = given === null ? { headers } : { headers, method: "POST", body };
    const response = await this.#handle(new Request(`http://localhost:3000/api/auth${path}`, init));
    const cookie = response.headers.getSetCookie().find((each) => each.includes("session_token"));
    if (cookie !== undefined) this.#cookies.set(browser, cookie.split(";")[0] ?? "");
    const answer = (await response.json()) as {
      token?: string;
      code?: string;
      length?: number;
      user?: { name: string };
    } | null;
    if (path.endsWith("/generate")) this.#oneTimeToken = answer?.token ?? "none";
    this.statuses.add(response.status);
    return [response.status, answer?.code, answer?.length, answer?.user?.name];
  }
}

function drawForSite(random: SeededRandom): DrawnCall {
  const name = random.pick(["ada", "bob"]);
  const person = { name, email: `${name}@example.com`, password: "a long password" };
  const [path, body] = random.pick<readonly [string, object | null]>([
    ...([
      ["/sign-up/email", person],
      ["/sign-in/email", person],
      ["/sign-in/email", person],
    ] as const),
    ...([
      ["/get-session", null],
      ["/get-session", null],
      ["/list-sessions", null],
    ] as const),
    ...([
      ["/sign-out", {}],
      ["/revoke-other-sessions", {}],
      ["/update-user", { name: `${name} ${random.below(9)}` }],
    ] as const),
    ...([
      ["/one-time-token/generate", null],
      ["/one-time-token/verify", {}],
    ] as const),
  ]);
  return [path, random.below(4), body];
}

test("Better Auth", () =>
  withStore(async (kv) => {
    const random = new SeededRandom(1);
    const calls = Array.from({ length: 150 }, () => drawForSite(random));
    const [adapter, original] = [
      new Site({ secondaryStorage: secondaryStorage(kv) }),
      new Site({}),
    ];
    const make = (site: Site, [path, browser, body]: DrawnCall): Promise<unknown> =>
      site.visit(path, browser as number, body as object | null);
    await assertSameCalls(calls, { adapter, original, make });
    for (const status of [200, 400, 401, 429]) assert.ok(adapter.statuses.has(status), `${status}`);
  }));

test.run();

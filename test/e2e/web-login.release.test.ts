/** Better Auth with kv as its only database: two servers on three nodes, and its own client in a real browser. */

import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { browserPath, Pages, startBrowser } from "./web-page.ts";

const patienceMs = 60_000;
const password = "a long password";
const [ada, bob] = ["ada@example.org", "bob@example.org"];

const pageCode = `
import { createAuthClient } from "better-auth/client";
import { organizationClient } from "better-auth/client/plugins";

globalThis.auth = createAuthClient({ plugins: [organizationClient()] });
`;

/** The hook holds each sign-up of Ada until both servers have seen that her address is free. */
const serverCode = `
import { betterAuth } from "better-auth";
import { organization } from "better-auth/plugins";
import { database } from ${JSON.stringify(join(root, "client/adapters/better-auth.ts"))};
import { connect } from ${JSON.stringify(join(root, "client/client.ts"))};

const kv = connect(process.env.KV_ENDPOINTS, { timeout: "30s" });
async function before({ email }) {
  if (email !== ${JSON.stringify(ada)}) return;
  await kv.put("racer/" + process.env.PORT, "");
  while ((await kv.count({ prefix: "racer/" })) < 2);
}
const auth = betterAuth({
  baseURL: "http://127.0.0.1:" + process.env.PORT,
  secret: "a secret of this test with 32 characters",
  database: database(kv),
  emailAndPassword: { enabled: true },
  databaseHooks: { user: { create: { before } } },
  plugins: [organization()],
});

const [script] = (await Bun.build({ entrypoints: ["page.js"] })).outputs;
const html = '<!doctype html><script type="module" src="/page.js"></script>';
Bun.serve({
  hostname: "127.0.0.1",
  port: process.env.PORT,
  idleTimeout: 60,
  routes: {
    "/": () => new Response(html, { headers: { "Content-Type": "text/html" } }),
    "/page.js": () => new Response(script),
    "/api/auth/*": (request) => auth.handler(request),
  },
});
console.log("listening");
`;

interface Result<Data> {
  readonly data: Data;
  readonly error: { readonly status: number } | null;
}

/** Calls a method of Better Auth's client, such as `signIn.email`. */
const call = <Data>(page: Page, method: string, given?: object): Promise<Result<Data>> =>
  page.evaluate(`auth.${method}(${JSON.stringify(given) ?? ""})`);

async function dataOf<Data>(page: Page, method: string, given?: object): Promise<Data> {
  const { data, error } = await call<Data>(page, method, given);
  assert.equal(error, null, method);
  return data;
}

const emailIn = async (page: Page): Promise<string | undefined> =>
  (await dataOf<{ user: { email: string } } | null>(page, "getSession"))?.user.email;

async function logins(scope: Scope, path: string): Promise<void> {
  const [cluster, ports] = await Promise.all([Cluster.start(scope), freePorts(2)]);
  const KV_ENDPOINTS = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join();
  const kv = connect(KV_ENDPOINTS, { timeout: "30s" });
  scope.onEnd(() => kv.close());
  const directory = scope.temporaryDirectory();
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  writeFileSync(join(directory, "page.js"), pageCode);
  writeFileSync(join(directory, "server.js"), serverCode);
  async function startServer(port: number | undefined): Promise<KvProcess> {
    const server = new KvProcess(scope, {
      name: "server",
      command: [join(root, "node_modules/.bin/bun"), "server.js"],
      directory,
      environment: { KV_ENDPOINTS, PORT: String(port) },
    });
    await server.says(/listening/, { within: patienceMs });
    return server;
  }
  const [server] = await Promise.all([startServer(ports[0]), startServer(ports[1])]);
  const browser = await startBrowser(scope, path);
  async function visit(port: number | undefined): Promise<Page> {
    const page = await (await Pages.of(browser)).take(scope);
    await page.goto(`http://127.0.0.1:${port}/`);
    return page;
  }
  const [first, second] = [await visit(ports[0]), await visit(ports[1])];

  const signUps = await Promise.all(
    [first, second, first, second].map((page) =>
      call(page, "signUp.email", { name: "Ada", email: ada, password }),
    ),
  );
  const statuses = signUps.map(({ error }) => error?.status ?? 200);
  assert.equal(
    statuses.toSorted((a, b) => a - b),
    [200, 422, 422, 422],
  );
  for (const table of ["user", "account", "session"])
    assert.is(await kv.count({ prefix: `auth/${table}/` }), 1, table);

  await dataOf(first, "signIn.email", { email: ada, password });
  await dataOf(second, "signUp.email", { name: "Bob", email: bob, password });
  const invite = async (slug: string) => {
    const { id } = await dataOf<{ id: string }>(first, "organization.create", { name: slug, slug });
    const given = { organizationId: id, email: bob, role: "member" };
    const invitation = await dataOf<{ id: string }>(first, "organization.inviteMember", given);
    return { query: { organizationId: id }, invitationId: invitation.id };
  };
  const [early, late] = [await invite("early"), await invite("late")];
  await dataOf(second, "organization.acceptInvitation", { invitationId: early.invitationId });

  // One server restarts too, so nothing comes from its memory. The other server keeps its client.
  await Promise.all([cluster.killAll(), server.kill()]);
  cluster.startAll();
  await Promise.all([cluster.whole(), startServer(ports[0])]);
  await Promise.all([first.reload(), second.reload()]);

  assert.equal([await emailIn(first), await emailIn(second)], [ada, bob]);
  await dataOf(second, "organization.acceptInvitation", { invitationId: late.invitationId });
  for (const { query } of [early, late]) {
    type Members = { members: { role: string; user: { email: string } }[] };
    const { members } = await dataOf<Members>(first, "organization.listMembers", { query });
    const shown = members.map(({ role, user }) => `${user.email} ${role}`);
    assert.equal(shown.toSorted(), [`${ada} owner`, `${bob} member`]);
  }
  await dataOf(first, "signOut");
  assert.is(await emailIn(first), undefined);
  const wrong = await call(first, "signIn.email", { email: ada, password: "another password" });
  const again = await call(first, "signUp.email", { name: "Ada", email: ada, password });
  assert.equal([wrong.error?.status, again.error?.status], [401, 422]);
  await dataOf(first, "signIn.email", { email: ada, password });
  assert.is(await emailIn(first), ada);
}

const path = browserPath();
if (path === null) test("logins", () => lacksProgram("no Chromium here (Debian: chromium)"));
else
  scenario("racing sign-ups, invitations and logins work, also after a restart", (scope) =>
    logins(scope, path),
  );

test.run();

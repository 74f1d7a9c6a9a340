/** Requests without a token to a standby whose source asks for no tokens. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemRandom } from "../../node/process/system.ts";
import { startNode, type EmbeddedNodeOptions } from "../../node/start-node.ts";
import { createCertificate } from "../../server/socket/certificates/certificate.ts";
import { freePorts } from "../e2e/ports.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { asJson } from "../server/asker.ts";

scenario(
  "a standby on a network does not show data that only one machine could reach",
  async (scope) => {
    const lines: string[] = [];
    scope.onFailure(() => lines.join("\n"));
    const start = async (more: Partial<EmbeddedNodeOptions> = {}, host = "127.0.0.1") => {
      const [raft = 0, http = 0] = await freePorts(2);
      const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
      const dataDir = scope.temporaryDirectory();
      const log = (line: string): void => void lines.push(line);
      const node = await startNode({
        ...{ id: 1, cluster, dataDir, log },
        ...{ http: `${host}:${http}`, ...more },
      });
      scope.onEnd(() => node.stop());
      return { node, http };
    };
    const source = await start();
    await source.node.ready();
    await source.node.kv.put("k", "v");
    const follow = `http://127.0.0.1:${source.http}`;
    const answer = async (host: string, open = false): Promise<number> => {
      const { node } = await start(
        { follow, open, noTls: true, secret: "the secret of a standby" },
        host,
      );
      return until("the standby has the data", 20_000, async () => {
        const request = new Request("http://localhost/v1/kv/k?level=local");
        const { status } = await node.fetch(request);
        return status === 200 || status === 401 ? status : null;
      });
    };
    assert.is(await answer("127.0.0.1"), 200);
    assert.is(await answer("0.0.0.0"), 401);
    await until("the standby says why", 20_000, () =>
      lines.join().includes("the source has no tokens"),
    );
    assert.is(await answer("0.0.0.0", true), 200);
  },
);

scenario(
  "a standby that follows a plain port asks the other members of the source over HTTPS",
  async (scope) => {
    const directory = scope.temporaryDirectory();
    const [tlsCert, tlsKey] = [join(directory, "cert.pem"), join(directory, "key.pem")];
    const serial = systemRandom.bytes(16);
    const dates = { fromMs: 0, untilMs: Date.now() + 3_600_000 };
    const pair = createCertificate({ name: "x", hosts: ["127.0.0.1"], serial, ...dates });
    writeFileSync(tlsCert, pair.certificate);
    writeFileSync(tlsKey, pair.key, { mode: 0o600 });
    const [raft, http, plain, ownRaft, ownHttp] = await freePorts(5);
    const start = async (address: string, more: Partial<EmbeddedNodeOptions>) => {
      const dataDir = scope.temporaryDirectory();
      const node = await startNode({ id: 1, cluster: `1=${address}`, dataDir, log() {}, ...more });
      scope.onEnd(() => node.stop());
      await node.ready();
      return node;
    };
    const secure = { tlsCert, tlsKey, plainHttp: `127.0.0.1:${plain}` };
    const source = await start(`127.0.0.1:${raft}/127.0.0.1:${http}`, secure);
    const follow = `http://127.0.0.1:${plain}`;
    const standby = await start(`127.0.0.1:${ownRaft}/127.0.0.1:${ownHttp}`, { follow });
    const seen = async (path: string): Promise<Readonly<Record<string, unknown>>> =>
      (await standby.fetch(new Request(`http://localhost${path}`))).json() as never;
    // Its clients learn the members of the source.
    assert.is((await seen("/v1/status"))["https"], true);
    await source.stop();
    const tried = new Set<unknown>();
    await until("the standby has tried both addresses", 20_000, async () => {
      tried.add((await seen("/v1/standby"))["source"]);
      return tried.size > 1 || null;
    });
    assert.equal(tried, new Set([follow, `https://127.0.0.1:${http}`]));
  },
);

scenario("a standby without a token is closed by the first token of its source", async (scope) => {
  const [raft, http, ownRaft, ownHttp] = await freePorts(4);
  const start = async (address: string, more: Partial<EmbeddedNodeOptions> = {}) => {
    const dataDir = scope.temporaryDirectory();
    const node = await startNode({ id: 1, cluster: `1=${address}`, dataDir, log() {}, ...more });
    scope.onEnd(() => node.stop());
    await node.ready();
    return node;
  };
  const source = await start(`127.0.0.1:${raft}/127.0.0.1:${http}`);
  await source.kv.put("k", "v");
  const follow = `http://127.0.0.1:${http}`;
  const standby = await start(`127.0.0.1:${ownRaft}/127.0.0.1:${ownHttp}`, { follow });
  const answers = (status: number) => async (): Promise<true | null> => {
    const request = new Request("http://localhost/v1/kv/k?level=local");
    return (await standby.fetch(request)).status === status || null;
  };
  await until("the standby has the data", 20_000, answers(200));
  await until("the source has a token", 10_000, async () => {
    const body = asJson({ name: "ops", rights: { admin: true } });
    const request = new Request("http://localhost/v1/tokens", { method: "POST", ...body });
    return (await source.fetch(request)).status === 201 || null;
  });
  await until("the standby asks for tokens", 10_000, answers(401));
});

scenario("a node that is no standby says that its rate has no effect", async (scope) => {
  const lines: string[] = [];
  const [raft = 0, http = 0] = await freePorts(2);
  const node = await startNode({
    ...{ id: 1, cluster: `1=127.0.0.1:${raft}/127.0.0.1:${http}`, followRate: 1_000_000 },
    ...{ dataDir: scope.temporaryDirectory(), log: (line: string) => void lines.push(line) },
  });
  await node.stop();
  assert.match(lines.join("\n"), "has no effect: this node is not a standby");
});

test.run();

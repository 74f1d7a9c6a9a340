/**
 * A cluster as a company runs it, and the commands of its operator.
 *
 * Three voters and a learner share a secret, ask for tokens, and serve HTTPS to clients with a certificate. An archiver and a
 * standby follow them, and each of three keyspaces has a program. All credentials are files in one directory:
 *
 *   secret       the secret of the nodes
 *   trusted.pem  the CAs that nodes and clients trust
 *   nodes/       the certificate of the nodes
 *   clients/     the certificate of all clients
 *   NAME.token   the token with that name
 */

import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { must } from "../../../server/base/assert.ts";
import { ArchiveScene } from "../archive/scene.ts";
import { Cluster, type ClusterNode, kvPath, memberSpecOf } from "../cluster.ts";
import { commandLineOf, root } from "../executable.ts";
import { askPort } from "../http.ts";
import { freePorts } from "../ports.ts";
import { KvProcess } from "../process.ts";
import type { Scope } from "../scope.ts";
import { filesIn } from "../secure-cluster.ts";
import { SmallDisk } from "../small-disk.ts";
import { farNode } from "../standby-scene.ts";
import { until } from "../wait.ts";

export const yearWaitMs = 60_000;

const teamRights = "--write order/ --write app/";
export const rightsOfTokens = {
  ops: "--admin",
  default: teamRights,
  shop: `--keyspace shop ${teamRights}`,
  mail: `--keyspace mail ${teamRights}`,
  archiver: "--backup",
  standby: "--backup",
};
export type TokenName = keyof typeof rightsOfTokens;

export const acknowledgedBy = (program: KvProcess): string[] =>
  program.stdout.split("\n").slice(0, -1);

export class Site {
  readonly cluster: Cluster;
  readonly standby: ClusterNode;
  readonly archive: ArchiveScene;
  /** The disk of node 3. */
  readonly disk: SmallDisk;
  /** By keyspace. */
  readonly programs = new Map<string, KvProcess>();
  readonly #scope: Scope;
  readonly #directory: string;
  /** Only the test uses these ports, because repeated commands would cost much processor time. */
  readonly #plainPorts = new Map<ClusterNode, number>();
  readonly #tokens = new Map<TokenName, string>();
  #archiver: KvProcess | null = null;

  private constructor(scope: Scope, cluster: Cluster, standby: ClusterNode) {
    this.#scope = scope;
    this.#directory = scope.temporaryDirectory();
    this.cluster = cluster;
    this.standby = standby;
    this.archive = new ArchiveScene(scope, cluster);
    this.disk = new SmallDisk(scope, cluster.node(3), 256 << 20);
  }

  static async start(scope: Scope): Promise<Site> {
    const cluster = await Cluster.prepare(scope, { size: 4, founders: 3 });
    const site = new Site(scope, cluster, await farNode(scope));
    await site.#startCluster();
    await site.#startClients();
    return site;
  }

  async #startCluster(): Promise<void> {
    this.write("secret", await this.kv("secret"));
    await this.kv("cert ca --out ca");
    this.write("trusted.pem", this.read("ca/ca.pem"));
    await this.issueCertificates("ca");
    for (const id of [1, 2, 3]) await this.startMachine(this.cluster.node(id));
    for (const id of [1, 2, 3]) await this.untilStatus(this.cluster.node(id), "/safez");
    await this.createToken("ops");
    await this.kv(`member add ${memberSpecOf(this.cluster.node(4))}`);
    await this.startMachine(this.cluster.node(4));
    await this.untilStatus(this.cluster.node(4), "/safez");
    await this.kv("keyspace create shop --shards 3 --max-bytes 100MB");
    await this.kv("keyspace create mail --max-bytes 100MB");
  }

  async #startClients(): Promise<void> {
    await this.createToken("archiver");
    this.startArchiver();
    await this.createToken("standby");
    const { KV_ENDPOINTS: endpoints, ...credentials } = this.#environmentOf("standby");
    this.standby.environment = credentials;
    this.standby.start({ flags: ["--follow", endpoints] });
    for (const name of ["default", "shop", "mail"] as const) {
      await this.createToken(name);
      const [bun] = commandLineOf("bun");
      const program = new KvProcess(this.#scope, {
        name: `the program of ${name}`,
        command: [bun, join(root, "test/e2e/year/program.ts"), endpoints, name],
        environment: this.#environmentOf(name),
        input: "pipe",
      });
      this.programs.set(name, program);
    }
  }

  get archiver(): KvProcess {
    return must(this.#archiver, "the archiver was started");
  }

  /** The last lines of each process that runs for long. */
  get logs(): string {
    const nodes = [...this.cluster.nodes, this.standby].map((node) => node.process);
    return [...nodes, this.archiver, ...this.programs.values()]
      .map(({ name, errorLines }) => [name, ...errorLines.slice(-20)].join("\n    "))
      .join("\n");
  }

  startArchiver(): void {
    this.#archiver = this.archive.start("archive run @", this.#environmentOf("archiver"));
  }

  async startMachine(node: ClusterNode): Promise<void> {
    const [port = 0] = await freePorts(1);
    this.#plainPorts.set(node, port);
    node.flags = [
      ...filesIn(this.#path("nodes")),
      ...["--tls-client-ca", this.#path("trusted.pem"), "--secret-file", this.#path("secret")],
      ...["--plain-http", `127.0.0.1:${port}`, "--zone", `z${node.id}`],
    ];
    node.start();
  }

  #path(file: string): string {
    return join(this.#directory, file);
  }

  read(file: string): string {
    return readFileSync(this.#path(file), "utf8");
  }

  write(file: string, text: string): void {
    writeFileSync(this.#path("new"), text, { mode: 0o600 });
    renameSync(this.#path("new"), this.#path(file));
  }

  #environmentOf(name: TokenName) {
    return {
      KV_ENDPOINTS: this.cluster.nodes
        .map(({ httpPort }) => `https://127.0.0.1:${httpPort}`)
        .join(),
      KV_CA_FILE: this.#path("trusted.pem"),
      KV_CERT: this.#path("clients/cert.pem"),
      KV_CERT_KEY: this.#path("clients/key.pem"),
      ...(this.#tokens.has(name) && { KV_TOKEN_FILE: this.#path(`${name}.token`) }),
    };
  }

  /** Runs a command of the operator to its end. Spaces separate the words of `line`. */
  async run(line: string): Promise<KvProcess> {
    const isLocal = /^(?:cert|secret)/.test(line);
    const child = new KvProcess(this.#scope, {
      name: `kv ${line}`,
      command: [...commandLineOf("executable"), ...line.split(" ")],
      directory: this.#directory,
      environment: isLocal ? {} : this.#environmentOf("ops"),
    });
    await child.endsWithin(yearWaitMs);
    return child;
  }

  /**
   * Repeats a command until it succeeds, because nodes may lag on a busy machine. Returns its output.
   * After an unknown outcome, the repetition may fail because the work is done. The later checks decide then.
   */
  async kv(line: string): Promise<string> {
    let mayBeDone = false;
    const { stdout } = await until(`kv ${line}`, yearWaitMs, async () => {
      const child = await this.run(line);
      if (child.ending?.code === 0) return child;
      if (mayBeDone && /already|exists|no token/.test(child.stderr)) return child;
      mayBeDone ||= !child.stderr.includes("not_applied");
      throw new Error(child.stderr);
    });
    return stdout;
  }

  async issueCertificates(ca: string): Promise<void> {
    for (const owner of ["nodes", "clients"])
      await this.kv(`cert node --ca ${ca} --host 127.0.0.1 --out ${owner} --force`);
  }

  async createToken(name: TokenName): Promise<void> {
    const token = await this.kv(`token create ${name} ${rightsOfTokens[name]} --ttl 90d`);
    this.write(`${name}.token`, token);
    this.#tokens.set(name, token.trim());
  }

  tokenOf(name: TokenName): string {
    return must(this.#tokens.get(name), "the token was created");
  }

  #portOf(node: ClusterNode): number {
    return this.#plainPorts.get(node) ?? node.httpPort;
  }

  /** A client with all rights, which asks only this node. */
  clientOf(node: ClusterNode, keyspace: string, token = this.tokenOf("ops")) {
    const options = { keyspace, token, discover: false, timeout: yearWaitMs };
    const kv = connect(`127.0.0.1:${this.#portOf(node)}`, options);
    this.#scope.onEnd(() => kv.close());
    return kv;
  }

  #get(node: ClusterNode, path: string, token = this.#tokens.get("ops")) {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    return askPort(this.#portOf(node), "GET", path, { headers });
  }

  async untilStatus(
    node: ClusterNode,
    path: string,
    { status: expected = 200, token }: { status?: number; token?: string } = {},
  ): Promise<void> {
    await until(`${path} of node ${node.id} is ${expected}`, yearWaitMs, async () => {
      const { status, text } = await this.#get(node, path, token);
      if (status !== expected) throw new Error(`${status} ${text}`);
      return true;
    });
  }

  async findingsOf(node: ClusterNode): Promise<string[]> {
    const response = await this.#get(node, "/v1/health");
    if (response.status !== 200) throw new Error(response.text);
    return ["problems", "warnings"].flatMap((kind) => response.json()[kind] as string[]);
  }

  /** Waits until `kv health` has such a finding, and ends with this code. */
  async untilFinding(pattern: RegExp, code: number): Promise<void> {
    await until(`kv health says ${pattern}`, yearWaitMs, async () => {
      const findings = (await this.findingsOf(this.cluster.node(1))).join("\n");
      if (!pattern.test(findings)) throw new Error(findings);
      const { ending, stdout, stderr } = await this.run("health");
      if (!pattern.test(stderr) || ending?.code !== code) throw new Error(stdout + stderr);
      return true;
    });
  }

  /** Waits until a new write of each program has reached the standby and the archive, and health is clean. */
  async untilWell(): Promise<void> {
    await Promise.all(
      Array.from(this.programs, ([keyspace, program]) => this.#untilCopied(keyspace, program)),
    );
    const nowMs = Date.now();
    await until("the archive has reached the present", yearWaitMs, async () => {
      const { head } = await this.archive.archive.end(() => {});
      return head?.keyspaces.every(({ point }) => point !== null && point.startMs > nowMs);
    });
    await until("health is clean", yearWaitMs, async () => {
      for (const node of [this.standby, ...this.cluster.nodes]) {
        const findings = await this.findingsOf(node);
        if (findings.length > 0) throw new Error(findings.join("; "));
      }
      const { ending, stdout, stderr } = await this.run("health");
      if (ending?.code !== 0 || /^(?:warning|problem)/m.test(stderr))
        throw new Error(stdout + stderr);
      return true;
    });
    await this.untilStatus(this.cluster.node(1), "/safez");
  }

  async untilWrites(): Promise<void> {
    await Promise.all(Array.from(this.programs.values(), (program) => this.#untilWrite(program)));
  }

  /** Waits for a write that the program has not sent yet. */
  async #untilWrite(program: KvProcess): Promise<string> {
    const next = acknowledgedBy(program).length + 1;
    await until(
      `${program.name} writes`,
      yearWaitMs,
      () => !program.isRunning || acknowledgedBy(program).length > next,
    );
    assert.ok(program.isRunning, `${program.name} has ended: ${program.stderr}`);
    return must(acknowledgedBy(program)[next], "the write was acknowledged");
  }

  async #untilCopied(keyspace: string, program: KvProcess): Promise<void> {
    const key = await this.#untilWrite(program);
    await this.untilStatus(this.standby, `/keyspaces/${keyspace}${kvPath(key)}?level=local`);
  }
}

/**
 * Plays the transcripts of the data API on a keyspace, through a node that has no replica of it. The answers must be those that
 * were recorded for `default`, apart from the name of the keyspace and its two headers.
 */

import { Agent } from "node:http";
import * as assert from "uvu/assert";
import { tokenQueue } from "../../server/api/access/token-table.ts";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { must } from "../../server/base/assert.ts";
import { askPort, type HttpQuestion } from "../e2e/http.ts";
import { shared, type Scope } from "../e2e/scope.ts";
import { keyspaceNodes, type KeyspaceNodes } from "../node/shards/keyspace-nodes.ts";
import { HttpPlayer } from "./http-player.ts";
import { allowedOrigin, RecordedData } from "./recorded-data.ts";
import { playTranscripts, type Player } from "./transcript.ts";

const [askedNode, replicaNode] = [1, 2];
/** Transcripts need revisions of three digits. */
const startIndex = 1;

class RecordedKeyspace extends RecordedData {
  readonly httpPort: number;
  token: string | null = null;
  readonly #nodes: KeyspaceNodes;
  readonly #name: string;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(nodes: KeyspaceNodes, name: string) {
    super();
    this.#nodes = nodes;
    this.#name = name;
    this.httpPort = nodes.portOf(askedNode);
  }

  async start(scope: Scope): Promise<this> {
    scope.onEnd(() => this.#agent.destroy());
    scope.onEnd(() => this.#reopen());
    await this.#nodes.create({ name: this.#name, on: [replicaNode], startIndex });
    assert.is(this.#nodes.serverOf(askedNode).shards.replicas.running.size, 0);
    await this.prepare(scope, (await this.#status()).clusterId ?? "");
    return this;
  }

  ask(method: string, target: string, question: HttpQuestion = {}) {
    const bearer = this.token === null ? {} : { authorization: `Bearer ${this.token}` };
    const headers = { ...bearer, ...question.headers };
    return askPort(this.httpPort, method, target, { ...question, headers, agent: this.#agent });
  }

  targetOf(target: string): string {
    return `/keyspaces/${this.#name}${target}`;
  }

  /** In `default`, each token takes a revision. */
  override async close(): Promise<void> {
    await super.close();
    const count = [...this.#nodes.serverOf(askedNode).store.tokenTable.all].length;
    for (let at = 0; at < count; at++) await this.ask("DELETE", this.targetOf("/v1/kv/fill"));
  }

  /** The next transcript needs an open cluster. No request can remove the sentinel that keeps it closed. */
  async #reopen(): Promise<void> {
    await this.revokeTokens();
    const { store } = this.#nodes.serverOf(askedNode);
    for (const [id, token] of store.tokenTable.places)
      await store.transact(transactionOf([], { op: "leave", key: tokenQueue(id), token }));
  }

  protected rightsOf(rights: object): object {
    return "admin" in rights || "monitor" in rights
      ? rights
      : { keyspaces: { [this.#name]: rights } };
  }

  protected async appliedIndex(): Promise<number> {
    return (await this.#status()).appliedIndex;
  }

  async #status() {
    const { catalog, replicas } = this.#nodes.serverOf(replicaNode).shards;
    const group = catalog.table.find(this.#name)?.keyspace.id ?? 0;
    const answer = await must(replicas.serving(group), "the replica serves").store.status();
    return must(answer.ok ? answer.status : null, "a replica has a status");
  }

  override normalise(answer: string): Promise<string> {
    const name = this.#name;
    return super.normalise(
      answer
        .replaceAll(/ \| x-kv-(?:keyspace: \d+|shard: 0; leader=2)/g, "")
        .replace(/ \[x-kv-keyspace: \d+\]$/, "")
        .replace(/\[x-kv-keyspace: \d+(?: \| )?/, "[")
        .replaceAll(`/keyspaces/${name}`, "")
        .replaceAll(`keyspace ${name}: `, "")
        .replaceAll(` in the keyspace ${name}`, ""),
    );
  }
}

/** The runtime words this error, and these nodes do not run on the runtime of the recording. */
const withoutParserText = (line: string): string => line.replace(/(?<=is not valid JSON): .*/, "");

/** The log of a keyspace begins at another index, and its replica is on another node. */
function expected(line: string, recorded: readonly string[]): readonly string[] {
  // The metrics of the shared node have the requests of all transcripts.
  if (line === "metrics") return [];
  return recorded.map((answer) =>
    withoutParserText(answer)
      .replace('"oldestRevision":0', `"oldestRevision":${startIndex}`)
      .replace(
        /"nodeId":1(.*)"firstLogIndex":1/,
        `"nodeId":${replicaNode}$1"firstLogIndex":${startIndex + 1}`,
      ),
  );
}

/** Registers a test for each of these transcripts. Each gets a keyspace of its own, on shared nodes. */
export function playOnKeyspaces(names: readonly string[]): void {
  const nodes = shared((scope) => keyspaceNodes(scope, { allowedOrigins: [allowedOrigin] }));
  let count = 0;
  const player: Player = async (scope, cases) => {
    const keyspace = await new RecordedKeyspace(nodes(), `played-${++count}`).start(scope);
    const answers = await new HttpPlayer(scope, keyspace).playAll(cases);
    return answers.map((answer, at) =>
      cases[at] === "metrics" ? [] : answer.map(withoutParserText),
    );
  };
  playTranscripts("http", player, { names, expected });
}

/** A cluster with a sharded keyspace, whose nodes run the real HTTP server. It records what each shard commits. */

import { connect, KvError, type Client } from "../../../client/client.ts";
import { isPassing } from "../../../client/values/error.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import { CommittedChanges } from "../../../lab/state/changes.ts";
import { claim } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type { Relay } from "../../../server/replica/relay/relay.ts";
import type { Row } from "../../../server/state/commands/row.ts";
import { restartLater } from "../../sim/groups/group-faults.ts";
import { SimConnections } from "../client/connections.ts";
import { hostOf, listenOn } from "../client/site.ts";

export class ShardWorld extends KeyspaceCluster {
  readonly connections = new SimConnections(this.time, this.random);
  readonly clients: Client[] = [];
  /** The faults have ended. */
  isCalm = false;
  /** A keyspace of the same name was deleted. A write with a try that may have reached it is not sent to the new one. */
  isReplaced = false;
  readonly #changes = new Map<number, CommittedChanges>();
  /** Functions that wait for the next change of a row in any shard. */
  readonly #waiting: (() => void)[] = [];

  override serve(process: GroupProcess): Relay {
    const relay = super.serve(process);
    const server = must(this.serverOf(process.id), "the node runs");
    listenOn(this.connections, server).catch((error: unknown) => this.fail(error));
    return relay;
  }

  override died(id: NodeId): void {
    super.died(id);
    this.connections.closePort(hostOf(id));
    restartLater(this, id);
  }

  override changesOf(group: number): CommittedChanges {
    const changes = this.#changes.get(group) ?? new NotedChanges(group === 0 ? [] : this.#waiting);
    this.#changes.set(group, changes);
    return changes;
  }

  /** Calls `run` while the answer to the next write is on its way. */
  duringNextWrite(run: () => void): void {
    const { latencyMs } = this.options;
    this.#waiting.push(
      () => void this.time.after(latencyMs * this.random.stream("faults").float(), run),
    );
  }

  /** Some clients know only one node, which has to relay. */
  connect(): Client {
    const { coverage, time, trace } = this;
    const random = this.random.stream("clients");
    const all = this.machines.map(({ id }) => `${hostOf(id)}:1`);
    const number = this.clients.length + 1;
    const client = connect(random.float() < 0.3 ? random.pick(all) : all, {
      keyspace: this.name,
      discover: random.float() < 0.7,
      timeout: random.pick(["3s", "10s"] as const),
      warn: (text) => this.note(text),
      onRequest: ({ method, route, url, status }) => {
        coverage.add(`${method} ${route}`);
        const [, node, path] = /(\d+):1(.*)/.exec(url) ?? [];
        trace.note(
          time.nowMs,
          `client ${number}:`,
          Number(node),
          `${method} ${path ?? route} ${status}`,
        );
      },
    });
    this.clients.push(client);
    return client;
  }

  note(text: string): void {
    this.trace.note(this.time.nowMs, "", 0, text);
  }

  /** Returns the error of a call if a fault can explain it. Throws otherwise. */
  excused(error: unknown, ...others: readonly string[]): KvError {
    if (!KvError.is(error)) throw error;
    const { code, message, outcome } = error;
    const isOfDeleted = this.isReplaced && code === "no_keyspace" && outcome === "unknown";
    claim(
      isPassing(error) || isOfDeleted || others.includes(code),
      () => `a call fails with ${code}: ${message}`,
    );
    this.coverage.add(`a call fails: ${code}, ${outcome ?? "a read"}`);
    this.note(message);
    return error;
  }

  /** Fails with the text of `open` unless it returns null within `ms`. */
  async within(ms: number, open: () => string | null): Promise<void> {
    const endMs = this.time.nowMs + ms;
    for (let text = open(); text !== null; text = open()) {
      claim(this.time.nowMs < endMs, () => `no end: ${text}`);
      await this.waits.sleep(50);
    }
  }
}

class NotedChanges extends CommittedChanges {
  readonly #waiting: (() => void)[];

  constructor(waiting: (() => void)[]) {
    super();
    this.#waiting = waiting;
  }

  override changed(key: string, before: Row | null, after: Row | null): void {
    super.changed(key, before, after);
    for (const run of this.#waiting.splice(0)) run();
  }
}

/**
 * Revisions, leases and tokens are numbers of one cluster. If a cluster is started again without its data, or is restored
 * from a backup, the new one has the same addresses and gives the same numbers another meaning. So calls that continue
 * from such a number share a pin: the first answer sets it, and later calls fail if another cluster answers.
 * They also fail if their keyspace was deleted and created again.
 */

import { KvError, type KvErrorFields } from "../values/error.ts";

const replaced = "another cluster has taken the place of the one that was asked before";

export class ClusterPin {
  /** Null until a node has named its cluster. */
  id: string | null = null;
  /** Null until a node has named the id of the keyspace, and for the keyspace `default`. */
  keyspaceId: string | null = null;
  readonly #error: () => KvError;
  /** The caller has a revision already. It is taken to be one of the cluster that the client knows. */
  #hasRevision = false;

  private constructor(code: "compacted" | "not_found", advice: string, fields: KvErrorFields = {}) {
    this.#error = () => new KvError(code, `${replaced}; ${advice}`, fields);
  }

  /** Calls that continue after a revision fail with `compacted`. `given` is the revision that the caller has, if any. */
  static ofRevision(given?: number): ClusterPin {
    const pin = new ClusterPin("compacted", "read the data again");
    pin.#hasRevision = given !== undefined && given > 0;
    return pin;
  }

  /** Calls about a lease fail as if the lease had ended. */
  static ofLease(): ClusterPin {
    const fields = { field: "lease", outcome: "not_applied" } as const;
    return new ClusterPin("not_found", "the lease has ended with the old cluster", fields);
  }

  /** Called before a request with the cluster that its address has proved. Throws if that is another one. */
  expect(proved: string | null): void {
    if (this.#hasRevision) this.id ??= proved;
    this.check(proved);
  }

  /** Whether `cluster` is known to be another one. */
  differsFrom(cluster: string | null): boolean {
    return this.id !== null && cluster !== null && cluster !== this.id;
  }

  /** Throws if `cluster` is known to be another one. */
  check(cluster: string | null): void {
    if (this.differsFrom(cluster)) throw this.#error();
  }
}

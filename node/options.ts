/** A node in another program, and its options. Each flag of `kv --nodeid` has an option. */

import type { Client } from "../client/client.ts";
import type { Clock, LogStore, Network } from "../server/ports.ts";
import type { NodeObserver } from "../server/replica/trace/observer.ts";

export type { Clock, Timer } from "../server/ports.ts";
export type { NodeObserver, ObservedEntry } from "../server/replica/trace/observer.ts";

export interface EmbeddedNode extends AsyncDisposable {
  readonly id: number;
  /** The URL of the HTTP interface. Only a single node with the option `http` has it. */
  readonly url?: string;
  /** The client of `kv/client`, without a connection. It has all rights. */
  readonly kv: Client;
  /**
   * Rejects if the node cannot continue, for example because its disk has failed or because it was removed from the
   * cluster. Start the program again then: the files of the node stay open until the process ends.
   */
  readonly failed: Promise<never>;
  /** Resolves when the node can serve requests. Rejects as `failed` does. */
  ready(this: void): Promise<void>;
  /** Answers a request of the HTTP interface. Use it behind a server of your own. */
  fetch(request: Request): Promise<Response>;
  /**
   * Transfers the leadership, finishes pending requests and closes the files. Takes at most three seconds. Before that,
   * it waits up to five seconds for the running handlers of `work`, and gives back the jobs of slower ones.
   */
  stop(): Promise<void>;
}

/** Flags by their long names, in the form of the `options` of `parseArgs` in `node:util`. */
export type ProgramFlags = Readonly<
  Record<
    string,
    {
      readonly type: "string" | "boolean";
      readonly short?: string;
      readonly multiple?: boolean;
      readonly default?: string | boolean | string[] | boolean[];
    }
  >
>;

/** The options of a node that is a cluster by itself. Options that concern other nodes, such as `cluster`, are rejected. */
export interface SingleNodeOptions extends Partial<EmbeddedNodeOptions> {
  readonly single: true;
  /** Default: 1. */
  readonly id?: number;
  /**
   * The node replaces a single node of this process that has the same directory. Default: a temporary directory, which is removed
   * when the node stops or the process exits.
   */
  readonly dataDir?: string;
  /** Listen for HTTP at this address. Port 0 chooses a free port, which `url` names. Default: the node opens no port. */
  readonly http?: string | false;
}

export type NodeOptions = EmbeddedNodeOptions | SingleNodeOptions;

export interface EmbeddedNodeOptions {
  /** Run a cluster of one node, for tests and development. It needs no other option: see `SingleNodeOptions`. */
  readonly single?: boolean;
  /** Which member of the cluster this node is. */
  readonly id: number;
  /** The members as `ID=RAFT/HTTP,…`, for the first start. Default: three nodes on 127.0.0.1. */
  readonly cluster?: string;
  /** The node stores its files in `node-ID` of this directory. Default: `kv-data`. */
  readonly dataDir?: string;
  /** Start although `dataDir` cannot be synced, so that a power loss can lose acknowledged writes. */
  readonly unsafeDisk?: boolean;
  /** Listen for HTTP at this address instead of the one in `cluster`. If false, the node opens no HTTP port. */
  readonly http?: string | false;
  /** Also listen for plain HTTP at this address of this machine, if there is a certificate. */
  readonly plainHttp?: string;
  /** Serve HTTPS with the certificate in this file. */
  readonly tlsCert?: string;
  /** The file with the private key of the certificate. */
  readonly tlsKey?: string;
  /** Only accept clients with a certificate that is signed by one of this file. */
  readonly tlsClientCa?: string;
  /** Serve plain HTTP on a network address, behind a proxy or a mesh with TLS. Has no effect with `tlsCert`. */
  readonly noTls?: boolean;
  /** Listen for other nodes at this address instead of the one in `cluster`. */
  readonly raft?: string;
  /** The secret that all nodes share, at least 16 bytes. Required on a network. */
  readonly secret?: string;
  /** A file with the secret. */
  readonly secretFile?: string;
  /** Additional host names by which clients may address this node over HTTP. */
  readonly allowedHosts?: readonly string[];
  /** Web origins whose pages may use the HTTP interface. */
  readonly allowedOrigins?: readonly string[];
  /** IP addresses or networks, such as `10.0.0.0/24`, of proxies whose `X-Forwarded-For` names the client. */
  readonly trustedProxies?: readonly string[];
  /** The zone of this node, such as its rack. The replicas of a keyspace are spread over zones. */
  readonly zone?: string;
  /** Use only the features and formats of this release, such as `"2.0.0"`, so that an upgrade can be undone. Default: `KV_FEATURES_OF`. */
  readonly featuresOf?: string;
  /** Copy the data of another cluster, whose nodes have these HTTP addresses, until the node is promoted. */
  readonly follow?: string;
  /** The keyspaces that `follow` copies besides `default`, separated by commas. Default: `*`, which means all. */
  readonly followKeyspaces?: string;
  /** The maximum bytes a second for `follow`. */
  readonly followRate?: number;
  /** With `follow`: delete the data that this node has of the cluster with this id. */
  readonly discard?: string;
  /** Form the cluster with a majority of the members at the first start. */
  readonly bootstrap?: boolean;
  /** Let HTTP requests without a token do everything. */
  readonly open?: boolean;
  /** Functions that hear of each step of the node, such as `committed`. They cannot change anything. */
  readonly observe?: NodeObserver;
  /** Takes the place of the network to the other nodes. `own` is that of kv. `checkNetwork` of `kv/testing` checks it. */
  readonly network?: (own: Network) => Network;
  /** Takes the place of the Raft log. `own` is that of kv, which snapshots reset. `checkLogStore` checks it. */
  readonly logStore?: (own: LogStore) => LogStore;
  /**
   * Takes the place of the clocks and timers of the node: elections, timeouts, and the times at which keys expire. `own`
   * is that of the system. Only the shutdown takes real time.
   */
  readonly clock?: (own: Clock) => Clock;
  /** Gets each line of the log. Default: the lines go to standard error. */
  readonly log?: (line: string) => void;
  /** Default: `info`, and `warn` with `single`. */
  readonly logLevel?: "debug" | "info" | "warn" | "error";
  /** Default: `text`. */
  readonly logFormat?: "text" | "json";
  /** Which changes through HTTP with a token are logged. `all` adds changes of keys. Default: `admin`. */
  readonly audit?: "admin" | "all";
  /** Limits of this node by name, such as `{ watchersMax: 2048 }`. */
  readonly limits?: Readonly<Record<string, number>>;
  /** Time and size for which changes and old values are kept, such as `7d,20GB`, or `off`. Default: `1d,1GB`. */
  readonly history?: string;
  /** Memory for pending writes and messages, in bytes. */
  readonly memoryBytes?: number;
  /** Maximum writes kept in the log for nodes that lag behind. */
  readonly snapshotEntries?: number;
  /** Maximum bytes of the log, or the size of the data if larger. */
  readonly snapshotBytes?: number;
  /** Bytes of the log kept even if the data is small. */
  readonly snapshotTailBytes?: number;
}

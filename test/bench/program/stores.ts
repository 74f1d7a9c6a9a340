/** The clients that the benchmark compares, each with the two calls that it measures. */

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import type { Client } from "../../../client/client.ts";
import { kvLogin, originAt, redisLogin, type Access } from "../deployed/access.ts";
import { loadLibrary } from "../deployed/library.ts";

/** `other` is another build of kv. */
export const storeNames = ["kv", "other", "redis", "etcd"] as const;
export type StoreName = (typeof storeNames)[number];

export const isKv = (name: StoreName): name is "kv" | "other" => name === "kv" || name === "other";

/** The package with the client of each other store. kv does not depend on them. */
export const packageOf: Readonly<Record<"redis" | "etcd", string>> = {
  redis: "ioredis",
  etcd: "etcd3",
};

export interface Calls {
  put(key: string, value: string): Promise<unknown>;
  /** Null or undefined if the key does not exist. */
  get(key: string): Promise<string | null | undefined>;
  close(): unknown;
  /** Null for the other stores. */
  readonly kv: Client | null;
}

/** The parts of `ioredis` that are used here. */
type Redis = new (
  port: number,
  host: string,
  options: { readonly enableAutoPipelining: boolean },
) => {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  disconnect(): void;
};

/** The parts of `etcd3` that are used here. */
type Etcd = new (options: { readonly hosts: readonly string[] }) => {
  put(key: string): { value(value: string): PromiseLike<unknown> };
  get(key: string): { string(): Promise<string | null> };
  close(): void;
};

/** Loads a package from the `node_modules` of `directory`. Throws if it is not there. */
export const load = (directory: string, name: string): unknown =>
  createRequire(join(directory, "package.json"))(name);

export interface StoreOptions {
  readonly ports: readonly number[];
  /** The directory whose `node_modules` has the clients of other stores. */
  readonly packages: string;
  /** Use the default client of kv. Otherwise the client has `sharedRevisions`. */
  readonly hasOwnRevisions?: boolean;
  readonly access?: Access | undefined;
  /** The `client/client.ts` of another version. */
  readonly client?: string | undefined;
}

const etcdLogin = ({ token, caFile }: Access): object => ({
  auth: { username: "root", password: token },
  credentials: { rootCertificate: readFileSync(caFile) },
});

export async function openStore(
  name: StoreName,
  { ports, packages, hasOwnRevisions = false, access, client }: StoreOptions,
): Promise<Calls> {
  const hosts = ports.map((port) => originAt(port, access));
  if (isKv(name)) {
    const { connect } = await loadLibrary(client);
    const kv = connect(hosts, { ...kvLogin(access), sharedRevisions: !hasOwnRevisions });
    return {
      put: (key, value) => kv.put(key, value),
      get: async (key) => (await kv.get(key))?.text(),
      close: () => kv.close(),
      kv,
    };
  }
  if (name === "redis") {
    const { Redis: RedisClient } = load(packages, packageOf.redis) as { readonly Redis: Redis };
    const redis = new RedisClient(ports[0] ?? 0, "127.0.0.1", {
      enableAutoPipelining: true,
      ...redisLogin(access),
    });
    return {
      put: (key, value) => redis.set(key, value),
      get: (key) => redis.get(key),
      close: () => redis.disconnect(),
      kv: null,
    };
  }
  const { Etcd3: EtcdClient } = load(packages, packageOf.etcd) as { readonly Etcd3: Etcd };
  const etcd = new EtcdClient({ hosts, ...(access && etcdLogin(access)) });
  return {
    put: async (key, value) => etcd.put(key).value(value),
    get: (key) => etcd.get(key).string(),
    close: () => etcd.close(),
    kv: null,
  };
}

/** The client library of the version that is measured. */

import { pathToFileURL } from "node:url";
import type * as Library from "../../../client/client.ts";
import { kvLogin, originAt, type Access } from "./access.ts";

/** The servers of one store, as a program that measures them needs them. */
export interface Target {
  readonly ports: readonly number[];
  /** The directory whose `node_modules` has the clients of other stores. */
  readonly packages: string;
  /** The `client/client.ts` of another version. */
  readonly client?: string | undefined;
  readonly access?: Access | undefined;
}

/** `file` is the `client/client.ts` of another version. Default: this version. */
export async function loadLibrary(file?: string): Promise<typeof Library> {
  const url = file === undefined ? "../../../client/client.ts" : pathToFileURL(file).href;
  return (await import(url)) as typeof Library;
}

/** Returns a client with the default options. */
export async function connectKv(target: Omit<Target, "packages">): Promise<Library.Client> {
  const { client, ports, access } = target;
  const { connect } = await loadLibrary(client);
  const hosts = ports.map((port) => originAt(port, access));
  return connect(hosts, kvLogin(access));
}

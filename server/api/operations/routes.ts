/**
 * Finds the operations of a path, with the routers of Hono. They match the path as the client has sent it, so dot segments
 * and escapes stay as they are.
 */

import { RegExpRouter } from "hono/router/reg-exp-router";
import { TrieRouter } from "hono/router/trie-router";
import { defaultLimits } from "../../limits.ts";
import type { Failure } from "../../store/failure.ts";
import { traitsOf } from "../../store/field.ts";
import { isPlainKeyPath, keyPathPrefix, pathOf } from "../../store/format/key-path.ts";
import { keyspacePathOf } from "../../store/format/keyspace-path.ts";
import {
  fieldOfSegment,
  methodOf,
  templateOf,
  type HttpOperation,
  type PathPrefix,
  type PathScope,
} from "./operation.ts";

/** A path, and the operations on it. */
export interface Resource {
  /** By method. Empty for a path that does not exist. */
  readonly operations: ReadonlyMap<string, HttpOperation>;
  /** The failure if the path does not exist. */
  readonly failure: Failure | null;
  readonly metricLabel: string;
  readonly bodyBytesMax: number;
  readonly isData: boolean;
  /** For a path that does not exist: the prefix that it has. */
  readonly prefix?: PathPrefix;
  /** The path has the prefix of a keyspace. */
  readonly isInKeyspace?: true;
}

function resourceOf(
  pattern: string,
  operations: readonly HttpOperation[],
  prefixes: readonly PathPrefix[],
): Resource {
  const [first] = operations as [HttpOperation];
  const template = templateOf(first);
  const prefix = prefixes.find(({ below }) => template.startsWith(below));
  // A second path of an operation has the label of its own prefix.
  const other = prefixes.find(({ below }) => below !== prefix?.below && pattern.startsWith(below));
  const byMethod = new Map<string, HttpOperation>();
  // `Allow` has this order.
  const read = operations.find((each) => methodOf(each) === "GET");
  if (read !== undefined) byMethod.set("GET", read);
  if (read !== undefined && read.lacksHead !== true) byMethod.set("HEAD", read);
  for (const each of operations) byMethod.set(methodOf(each), each);
  return {
    operations: byMethod,
    failure: null,
    metricLabel: other?.metricLabel ?? first.metricLabel ?? template,
    bodyBytesMax: first.bodyBytesMax ?? prefix?.bodyBytesMax ?? valueBytesMax,
    isData: operations.some((each) => each.isData),
  };
}

const { valueBytesMax } = defaultLimits;

const missing = ({ bodyBytesMax, failure, metricLabel }: Omit<PathPrefix, "below">): Resource => ({
  failure,
  metricLabel,
  operations: new Map(),
  bodyBytesMax: bodyBytesMax ?? valueBytesMax,
  isData: false,
});

const otherwise = missing({
  metricLabel: "other",
  failure: {
    ok: false,
    code: "not_found",
    detail: "no such path; keys are under /v1/kv/, and GET /openapi.json describes every path",
  },
});

const scopeLabels = {
  keyspace: "/keyspaces/{keyspace}",
  shard: "/keyspaces/{keyspace}/shards/{shard}",
};

/** The resource as it is below the prefix of a keyspace, or of a shard. */
function inScope(resource: Resource, asked: PathScope): Resource {
  const isServed = ({ scope }: { readonly scope?: PathScope } = {}): boolean =>
    scope === "keyspace" || scope === asked;
  const operations = new Map([...resource.operations].filter(([, each]) => isServed(each)));
  if (operations.size > 0 || isServed(resource.prefix)) {
    const { metricLabel: label } = resource;
    const metricLabel = label === otherwise.metricLabel ? label : scopeLabels[asked] + label;
    return { ...resource, operations, metricLabel, isInKeyspace: true };
  }
  if (resource === otherwise) return { ...otherwise, isInKeyspace: true };
  const detail = [...resource.operations.values()].some(({ scope }) => scope === "shard")
    ? "this path concerns one shard, or the cluster; put it below /keyspaces/NAME/shards/N, or leave out /keyspaces/NAME"
    : "this path concerns the cluster, and no keyspace; leave out /keyspaces/NAME";
  return { ...otherwise, failure: { ok: false, code: "not_found", detail }, isInKeyspace: true };
}

/** A field also matches an empty segment, so that the error names the field. */
function patternsOf(operation: HttpOperation): readonly string[] {
  const parts = templateOf(operation).split("/");
  const pattern = parts.map((part) => {
    const name = fieldOfSegment(part) ?? "";
    const field = operation.path?.[name];
    if (field === undefined) return part;
    const { segment = "[^/]*" } = traitsOf(field);
    return segment === "rest" ? "*" : `:${name}{${segment}}`;
  });
  return operation.patterns ?? [pattern.join("/")];
}

/** If several patterns match, the one with fewer variable segments wins: `…/take` before `…/{token}`. */
const vagueness = (pattern: string): number =>
  pattern.split("/:").length + (pattern.endsWith("*") ? 100 : 0);

export class Routes {
  /** The paths of data. This router is ten times as fast as the other one, but has no fixed segment beside a variable one. */
  readonly #frequent = new RegExpRouter<Resource>();
  readonly #others = new TrieRouter<Resource>();
  readonly #scoped = {
    keyspace: new Map<Resource, Resource>(),
    shard: new Map<Resource, Resource>(),
  };
  /** The server asks for the request class, the body limit and the operation of a request in a row. */
  #lastTarget = "";
  #last = otherwise;
  /** The resource of all plain keys. */
  #ofKeys: Resource | null = null;

  constructor(operations: readonly HttpOperation[], prefixes: readonly PathPrefix[]) {
    const byPattern = new Map<string, HttpOperation[]>();
    for (const operation of operations) {
      for (const pattern of patternsOf(operation)) {
        byPattern.set(pattern, [...(byPattern.get(pattern) ?? []), operation]);
      }
    }
    const resources = new Map<string, Resource>();
    for (const [pattern, each] of byPattern) {
      const resource = resourceOf(pattern, each, prefixes);
      resources.set(pattern, resource);
      // `/v1/jobs` lacks the name of the queue, as `/v1/jobs/` does. It is no route of its own.
      const stem = /^(\/v1\/\w+)\/(?:\*|:\w+\{\[\^\/\]\*\})$/.exec(pattern)?.[1];
      if (stem === undefined || byPattern.has(stem)) continue;
      resources.set(stem, { ...resource, metricLabel: otherwise.metricLabel });
    }
    for (const [pattern, resource] of [...resources].sort(
      ([a], [b]) => vagueness(a) - vagueness(b),
    )) {
      (resource.isData ? this.#frequent : this.#others).add("ALL", pattern, resource);
    }
    for (const prefix of prefixes)
      this.#others.add("ALL", prefix.pattern ?? `${prefix.below}*`, { ...missing(prefix), prefix });
  }

  /** Notes the resource on the head of a request, because the metrics ask for it again after other requests have begun. */
  resourceOfHead(head: { readonly target: string; resource?: Resource }): Resource {
    return (head.resource ??= this.resourceOf(head.target));
  }

  resourceOf(target: string): Resource {
    if (target === this.#lastTarget) return this.#last;
    if (target[0] !== "/") return otherwise;
    const keyspace = keyspacePathOf(target);
    const found = this.#find(keyspace === null ? target : keyspace.target);
    this.#lastTarget = target;
    this.#last =
      keyspace === null
        ? found
        : this.#inScope(found, keyspace.shard === null ? "keyspace" : "shard");
    return this.#last;
  }

  #find(target: string): Resource {
    if (!isPlainKeyPath(target)) return this.#match(pathOf(target));
    return (this.#ofKeys ??= this.#match(`${keyPathPrefix}key`));
  }

  #match(path: string): Resource {
    const found = this.#frequent.match("ALL", path)[0][0] ?? this.#others.match("ALL", path)[0][0];
    return found?.[0] ?? otherwise;
  }

  #inScope(resource: Resource, scope: PathScope): Resource {
    const known = this.#scoped[scope].get(resource) ?? inScope(resource, scope);
    this.#scoped[scope].set(resource, known);
    return known;
  }
}

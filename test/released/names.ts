/** The names that programs may use, one a line: commands, flags, exports and their members, routes, parameters with their types, fields, metrics. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../client/client.ts";
import { commands } from "../../cmd/commands.ts";
import type { ClusterNode } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";

type Fields = Readonly<Record<string, unknown>>;

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly format?: string;
  readonly enum?: readonly unknown[];
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly properties?: Fields;
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required?: boolean;
  readonly schema: Schema;
}

interface Operation {
  readonly parameters?: readonly Parameter[];
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: {
    readonly schemas: Readonly<Record<string, Schema>>;
  };
}

/** The names that this version offers, sorted. `node` leads a cluster, and `standby` follows it. */
export async function namesIn(node: ClusterNode, standby: ClusterNode): Promise<string[]> {
  const document = (await node.ask("GET", "/openapi.json")).json() as unknown as Document;
  const names = [
    ...commandNames(),
    ...(await exportedNames()),
    ...clientNames(),
    ...routeNames(document),
    ...fieldNames("status", (await node.ask("GET", "/v1/status")).json()),
    ...fieldNames("nodes", (await node.ask("GET", "/v1/nodes")).json()),
    ...fieldNames("keyspaces", (await node.ask("GET", "/v1/keyspaces?details")).json()),
    ...fieldNames("standby", (await standby.ask("GET", "/v1/standby")).json()),
    ...metricNames((await node.ask("GET", "/metrics")).text),
    ...metricNames((await standby.ask("GET", "/metrics")).text),
  ];
  return [...new Set(names)].sort();
}

function commandNames(): string[] {
  return [...commands].flatMap(([name, { flags }]) => {
    const command = `command ${name === "" ? "(start of a node)" : name}`;
    const long = Object.keys(flags).map((flag) => `--${flag}`);
    return [command, ...long.map((flag) => `${command} ${flag}`)];
  });
}

/** Values and types of each entry of the package, such as `client connect` and `client type Job`. */
async function exportedNames(): Promise<string[]> {
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    exports: Record<string, string>;
  };
  const names: string[] = [];
  for (const [entry, path] of Object.entries(exports)) {
    if (!path.endsWith(".ts")) continue;
    const values = Object.keys((await import(join(root, path))) as object);
    const types = readFileSync(join(root, path), "utf8").matchAll(
      /^export (?:type \{([^}]*)\}|(?:interface|type) (\w+))/gm,
    );
    const typeNames = [...types].flatMap(([, list, one]) => (list ?? one)?.match(/\w+/g) ?? []);
    names.push(
      ...[...values, ...typeNames.map((name) => `type ${name}`)].map(
        (name) => `${entry.slice("./".length)} ${name}`,
      ),
    );
  }
  return names;
}

/** The members of a client, and of the objects that it makes without a request. */
function clientNames(): string[] {
  const kv = connect("localhost:1");
  const objects = { kv, jobs: kv.jobs("jobs"), series: kv.series, txn: kv.txn() };
  return Object.entries(objects).flatMap(([name, object]) =>
    [...Object.keys(object), ...Object.getOwnPropertyNames(Object.getPrototypeOf(object))]
      .filter((member) => member !== "constructor")
      .map((member) => `client ${name}.${member}`),
  );
}

/** The type in a generated client. An enum has one text for each value, because it may get more values. */
function typeTexts(schema: Schema, components: Document["components"]): string[] {
  const named = components.schemas[schema.$ref?.split("/").at(-1) ?? ""];
  const { type, format, enum: values, items, anyOf, oneOf } = named ?? schema;
  if (values !== undefined) return values.map((value) => JSON.stringify(value));
  if (items !== undefined) return typeTexts(items, components).map((text) => `${text}[]`);
  const alternatives = (anyOf ?? oneOf)?.flatMap((each) => typeTexts(each, components));
  const text = (alternatives ?? [type ?? "any"].flat()).join(" | ");
  return [format === undefined ? text : `${text} (${format})`];
}

function routeNames({ paths, components }: Document): string[] {
  const routes = Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item).flatMap(([method, { parameters = [] }]) => {
      const route = `route ${method.toUpperCase()} ${path}`;
      const taken = parameters.flatMap(({ name, in: place, required, schema }) =>
        typeTexts(schema, components).map(
          (type) => `${route} ${place} ${name}${required ? "" : "?"}: ${type}`,
        ),
      );
      return [route, ...taken];
    }),
  );
  const schemas = Object.entries(components.schemas).flatMap(([name, { properties = {} }]) =>
    Object.keys(properties).map((field) => `schema ${name}.${field}`),
  );
  return [...routes, ...schemas];
}

/** Each field below `value`, with its path. */
function fieldNames(path: string, value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [path];
  const items = Array.isArray(value)
    ? value.map((item) => ["[]", item] as const)
    : Object.entries(value);
  return items.flatMap(([key, item]) =>
    fieldNames(key === "[]" ? `${path}[]` : `${path}.${key}`, item),
  );
}

/** Each metric with the names of its labels. */
function metricNames(text: string): string[] {
  return [...text.matchAll(/^(\w+)(?:\{(.*)\})? /gm)].map(([, name = "", labels = ""]) => {
    const keys = [...labels.matchAll(/(\w+)="/g)].map(([, key = ""]) => key);
    return `metric ${name}${keys.length > 0 ? `{${keys.join(",")}}` : ""}`;
  });
}

/**
 * Plays the cases of the transcripts in `http/`. See `transcript.ts` for their form and `recorded-data.ts` for names in them.
 *
 *   PUT /v1/kv/a | x-ttl: 1h < text   a request with a header and a body; `<j` also declares the body as JSON
 *   methods /v1/kv/a                  the path with each method
 *   vary POST /v1/leases <j {…}       a valid request with each change of `changes`
 *   rights GET /v1/kv/a               a request with each token
 *   close                             creates the tokens; later requests have the admin's token
 *   metrics                           the labels of the requests so far
 *   openapi                           the operations of the OpenAPI document
 *   standby                           starts a standby
 *
 * A body has `⏎` for a line feed, or is `hex:…`. These headers are not sent:
 *
 *   as: reader       sends this token, or `none`
 *   to: standby      asks the standby
 *   up-to: TEXT      reads an endless answer up to this text
 *   until: TEXT      repeats the request until its answer has this text
 *   show: PATTERN    records only the status and the matches
 */

import { Agent } from "node:http";
import { formationMs } from "../e2e/cluster.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { answerText } from "./http-answer.ts";
import { allowedOrigin, type RecordedData } from "./recorded-data.ts";
import { RecordedNode } from "./recorded-node.ts";

interface Case {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
}

type Change = (valid: Case) => Case;

function caseOf(line: string): Case {
  const [, head = "", json, body = null] = /^(.*?)(?: <(j)?(?: (.*))?)?$/.exec(line) ?? [];
  const [first = "", ...lines] = head.split(" | ");
  const [method = "", target = ""] = first.split(" ");
  const given = Object.fromEntries(lines.map((header) => header.split(/: ?(.*)/, 2)));
  const type = json === undefined ? {} : { "content-type": "application/json" };
  return { method, target, headers: { ...type, ...given }, body };
}

const withHeader =
  (name: string, value: string): Change =>
  (valid) => ({ ...valid, headers: { ...valid.headers, [name]: value } });

const withParameter =
  (text: string): Change =>
  (valid) => ({ ...valid, target: valid.target + (valid.target.includes("?") ? "&" : "?") + text });

const withBody =
  (body: string | null): Change =>
  (valid) => ({ ...valid, body });

const readChanges: Readonly<Record<string, Change>> = {
  "?x": withParameter("x=1"),
  "if-match": withHeader("if-match", '"1"'),
  "if-none-match": withHeader("if-none-match", "*"),
  "x-ttl": withHeader("x-ttl", "1h"),
  ttl: withHeader("ttl", "1h"),
  "bad key": withHeader("idempotency-key", "k".repeat(256)),
  text: withBody("text"),
  huge: (valid) => withHeader("content-length", "9000000")({ ...valid, body: null }),
  "other origin": withHeader("origin", "https://other.example"),
  "other cluster": withHeader("x-kv-cluster", "0"),
};

const changes: Readonly<Record<string, Change>> = {
  ...readChanges,
  "x-lease": withHeader("x-lease", "1"),
  "no body": withBody(null),
  "[]": withBody("[]"),
  "text/html": withHeader("content-type", "text/html"),
  origin: withHeader("origin", allowedOrigin),
};

const methods = ["GET", "HEAD", "OPTIONS", "PATCH", "PUT", "POST", "DELETE"];
const tokens = ["none", "other", "watcher", "monitor", "reader", "writer"];

function variantsOf(kind: string, text: string): [name: string, Case][] {
  if (kind === "methods") return methods.map((method) => [method, caseOf(`${method} ${text}`)]);
  const valid = caseOf(text);
  if (kind === "rights") return tokens.map((name) => [name, withHeader("as", name)(valid)]);
  const chosen = Object.entries(valid.method === "GET" ? readChanges : changes);
  const once = withHeader("idempotency-key", `${valid.method} ${valid.target}`.slice(0, 99));
  if (valid.method !== "GET") chosen.push(["key", once], ["key again", once]);
  return chosen.map(([name, change]) => [name, change(valid)]);
}

/** Replaces the method or token of a variant in its answer, so that equal answers share a line. */
const withoutName = (answer: string, name: string): string =>
  answer.replace(`support ${name};`, "support …;").replace(`token "${name}"`, 'token "…"');

export class HttpPlayer {
  readonly #scope: Scope;
  readonly #recorded: RecordedData;
  readonly #agent = new Agent({ keepAlive: true });
  #standbyPort = 0;

  constructor(scope: Scope, recorded: RecordedData) {
    this.#scope = scope;
    this.#recorded = recorded;
    scope.onEnd(() => this.#agent.destroy());
  }

  async playAll(cases: readonly string[]): Promise<string[][]> {
    const answers: string[][] = [];
    for (const line of cases) answers.push(await this.#play(line));
    return answers;
  }

  async #play(line: string): Promise<string[]> {
    const [kind = "", rest = ""] = (await this.#recorded.expand(line)).split(/ (.*)/, 2);
    switch (kind) {
      case "close":
        await this.#recorded.close();
        return [];
      case "standby":
        if (!(this.#recorded instanceof RecordedNode)) throw new Error("only a node has a standby");
        this.#standbyPort = (await this.#recorded.startStandby(this.#scope)).httpPort;
        return [];
      case "metrics":
        return this.#metricLabels();
      case "openapi":
        return this.#operations();
      case "methods":
      case "vary":
      case "rights":
        return this.#playVariants(variantsOf(kind, rest));
      default:
        return [await this.#ask(caseOf(`${kind} ${rest}`))];
    }
  }

  async #playVariants(variants: [name: string, Case][]): Promise<string[]> {
    const names = new Map<string, string[]>();
    for (const [name, variant] of variants) {
      const answer = withoutName(await this.#ask(variant), name);
      names.set(answer, [...(names.get(answer) ?? []), name]);
    }
    return [...names].map(([answer, list]) => `${list.join(", ")} → ${answer}`);
  }

  async #ask({ method, target, headers: all, body: text }: Case): Promise<string> {
    const { as, to, "up-to": upTo, until: awaited = "", show, ...sent } = all;
    const recorded = this.#recorded;
    const token = as === undefined ? recorded.token : await recorded.expand(`$${as}`);
    const bearer = token === null || as === "none" ? {} : { authorization: `Bearer ${token}` };
    const headers = { ...bearer, ...sent };
    const body = text === null ? null : bytesOf(text);
    const request = {
      method,
      target: recorded.targetOf(target),
      headers,
      body,
      upTo: upTo?.replaceAll("⏎", "\n"),
    };
    const port = to === undefined ? recorded.httpPort : this.#standbyPort;
    const send = (): Promise<string> => answerText(request, { port, agent: this.#agent });
    const again = async () => ((answer) => answer.includes(awaited) && answer)(await send());
    const answer = await (awaited === "" ? send() : until(awaited, formationMs, again));
    recorded.remember(answer);
    const matches = show === undefined ? null : (answer.match(new RegExp(show, "g")) ?? []);
    return recorded.normalise(
      matches === null ? answer : [answer.slice(0, 3), ...matches].join(" "),
    );
  }

  /** Without the counts, and without the requests that wait for the node. */
  async #metricLabels(): Promise<string[]> {
    const { text } = await this.#recorded.ask("GET", "/metrics");
    const sample = /^kv_http_requests_total\{method="(.*)",route="(.*)",status="(.*)"\}/gm;
    const routes = new Map<string, string[]>();
    for (const [, method, route = "", status] of text.matchAll(sample)) {
      if (/^\/(?:readyz|v1\/status)$/.test(route) && status === "503") continue;
      routes.set(route, [...(routes.get(route) ?? []), `${method} ${status}`]);
    }
    return [...routes].map(([route, labels]) => `${route}: ${labels.sort().join(", ")}`).sort();
  }

  async #operations(): Promise<string[]> {
    const { text } = await this.#recorded.ask("GET", "/openapi.json");
    const { paths, components } = JSON.parse(text);
    const resolved = (parameter: { $ref?: string }) =>
      components.parameters?.[parameter.$ref?.split("/").at(-1) ?? ""] ?? parameter;
    const lines: string[] = [];
    for (const path of Object.keys(paths)) {
      const item = paths[path];
      for (const method of methods) {
        const operation = item[method.toLowerCase()];
        if (operation === undefined) continue;
        const parameters = [...(item.parameters ?? []), ...(operation.parameters ?? [])]
          .map(resolved)
          .map((parameter) => `${parameter.in}:${parameter.name}`);
        const statuses = Object.keys(operation.responses).sort().join(" ");
        const names = parameters.sort().join(" ");
        lines.push(`${path} ${method} ${operation.operationId} (${names}) ${statuses}`);
      }
    }
    return lines.sort();
  }
}

const bytesOf = (text: string): Buffer =>
  text.startsWith("hex:")
    ? Buffer.from(text.slice("hex:".length), "hex")
    : Buffer.from(text.replaceAll("⏎", "\n"));

/**
 * The paths of a node that belong to no domain. Health checks and the console's page need neither a token nor a known host,
 * because they say nothing about data. `openapi.ts` declares `/openapi.json`, because it reads all other declarations.
 */

import { answerWebPage } from "../api/http/web-page.ts";
import * as v from "valibot";
import { problemAnswer } from "../api/http/problem.ts";
import { metricsContentType } from "../api/metrics/metrics.ts";
import { plainJson, plainKind } from "../api/operations/answer-kinds.ts";
import { operation, type Declaration } from "../api/operations/command.ts";
import { pathValues } from "../api/operations/input.ts";
import type { HttpOperation } from "../api/operations/operation.ts";
import { staleFailure, type Failure, type Result } from "../store/failure.ts";
import { documented, natural, optionalField, withTraits } from "../store/field.ts";
import { queryOf } from "../store/format/key-path.ts";
import type { FailureDomain, KeyspaceHealth } from "../store/keyspaces.ts";

const noPage: Failure = {
  ok: false,
  code: "not_found",
  detail: "this checkout has no console, because it was not built; run `npm run ready`",
};

const pageTag = { ETag: documented(v.string(), "Identifies the version of the page.") };

const showConsole = operation({
  id: "console",
  summary: "The console, a web page",
  route: "GET /",
  ignoresParameters: "all",
  access: "public",
  headers: {
    "If-None-Match": documented(v.string(), "304 if the page still has one of these ETags."),
  },
  ownAnswers: {
    200: {
      description: "The page, without any data.",
      headers: pageTag,
      types: { "text/html": v.string() },
    },
    304: { description: "The page has not changed.", headers: pageTag },
  },
  async serve({ head }, node) {
    const page = (await node.page?.()) ?? null;
    return page === null ? problemAnswer(noPage) : answerWebPage(head, page);
  },
});

const checkLive = operation({
  id: "live",
  summary: "Whether the process works",
  route: "GET /livez",
  ignoresParameters: "all",
  access: "public",
  answer: plainKind("The process works.", v.looseObject({ live: v.boolean() })),
  serve: () => plainJson({ live: true }),
});

const findingCount = v.optional(natural);

const checkReady = operation({
  id: "ready",
  summary: "Whether the node has caught up with a leader; 503 if not",
  route: "GET /readyz",
  ignoresParameters: "all",
  scope: "keyspace",
  shardBy: () => "any",
  access: "public",
  query: {
    findings: optionalField(v.literal("count"), "Also count the findings of `GET /v1/health`."),
    leader: optionalField(
      v.literal("true"),
      "Add the Raft `term`. The leader also adds its node id as `leadsAs`.",
    ),
  },
  answer: plainKind(
    "The node is ready. With `sick`, another node would serve faster.",
    v.looseObject({
      ready: v.boolean(),
      problems: findingCount,
      warnings: findingCount,
      notes: findingCount,
      term: v.optional(natural),
      leadsAs: v.optional(natural),
      sick: v.optional(v.boolean()),
    }),
  ),
  serve({ target }, node) {
    const failure = node.notReady();
    if (failure !== null) return problemAnswer(failure);
    const query = new URLSearchParams(queryOf(target));
    const { sick, ...lead } = node.lead?.() ?? {};
    const ready = { ready: true, sick, ...(query.get("leader") === "true" && lead) };
    const health = query.get("findings") === "count" ? node.keyspaceHealth?.() : undefined;
    return health?.then((found) => withCounts(ready, found)) ?? plainJson(ready);
  },
});

/** The texts name keyspaces and paths, so they need a token. */
const withCounts = (ready: object, found: Result<KeyspaceHealth>) =>
  found.ok
    ? plainJson({
        ...ready,
        problems: found.problems.length,
        warnings: found.warnings.length,
        ...(found.notes && { notes: found.notes.length }),
      })
    : problemAnswer(found);

const checkMember = operation({
  id: "memberReady",
  summary: "Whether the node's own replicas have caught up and vote; 503 if not",
  route: "GET /memberz",
  ignoresParameters: "all",
  access: "public",
  answer: plainKind("The node is ready.", v.looseObject({ ready: v.boolean() })),
  async serve(_, node) {
    const ofDefault = node.notReady();
    const failure = node.memberNotReady ? await node.memberNotReady(ofDefault) : ofDefault;
    return failure === null ? plainJson({ ready: true }) : problemAnswer(failure);
  },
});

const checkSafe = operation({
  id: "safeToStop",
  summary: "Whether any one node may be stopped now; 503 if a shard could lose its majority",
  route: "GET /safez",
  ignoresParameters: "all",
  access: "public",
  answer: plainKind("One node may be stopped.", v.looseObject({ safe: v.boolean() })),
  async serve(_, node) {
    const failure = node.notReady();
    if (failure !== null) return problemAnswer(failure);
    const obstacle = (await node.stopObstacle?.()) ?? null;
    return obstacle === null ? plainJson({ safe: true }) : problemAnswer(staleFailure(obstacle));
  },
});

function checkDomain(kind: FailureDomain["kind"], id: string): HttpOperation {
  const declared: HttpOperation = {
    id,
    summary: `Whether all nodes of a ${kind} may be stopped together now; 503 if not`,
    route: `GET /safez/${kind}/{${kind}}`,
    path: {
      [kind]: documented(
        withTraits(v.string(), { isEncoded: true }),
        `The ${kind} of at least one member.`,
      ),
    },
    ignoresParameters: "all",
    access: "public",
    answer: plainKind(
      "These nodes may be stopped.",
      v.looseObject({ safe: v.boolean(), nodes: v.array(natural) }),
    ),
    errors: { 400: `No member has that ${kind}.` },
    async serve({ target }, node) {
      const given = node.notReady() ?? pathValues(declared, target);
      if (!given.ok) return problemAnswer(given);
      const name = String(given.values[kind]);
      const found = (await node.mayStop?.({ kind, name })) ?? staleFailure("ask a member");
      return found.ok ? plainJson({ safe: true, nodes: found.nodes }) : problemAnswer(found);
    },
  };
  return declared;
}

const showVersion = operation({
  id: "version",
  summary: "The version of the program",
  route: "GET /version",
  ignoresParameters: "all",
  access: "public",
  answer: plainKind("The version.", v.looseObject({ version: v.string() })),
  serve: (_, { version }) => plainJson({ version }),
});

const showMetrics = operation({
  id: "metrics",
  summary: "Metrics for Prometheus",
  route: "GET /metrics",
  ignoresParameters: "all",
  ownAnswers: { 200: { description: "Text, version 0.0.4.", types: { "text/plain": v.string() } } },
  async run({ operations }) {
    const metrics = await operations.metrics();
    if (!metrics.ok) return metrics;
    const headers = { "Content-Type": metricsContentType, "Cache-Control": "no-store" };
    return { status: 200, headers, body: metrics.text };
  },
});

export const nodeDeclarations: readonly Declaration[] = [
  showConsole,
  checkLive,
  checkReady,
  checkMember,
  checkSafe,
  checkDomain("host", "safeToStopHost"),
  checkDomain("zone", "safeToStopZone"),
  showVersion,
  showMetrics,
];

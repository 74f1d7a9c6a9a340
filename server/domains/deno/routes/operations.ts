/**
 * The paths of KV Connect (`routes.ts`). Its clients understand only a status and a text, so failures have another form than
 * elsewhere. Therefore these operations ask the gate and the guards themselves.
 */

import * as v from "valibot";
import { isBytes } from "../../../../client/wire/realms.ts";
import { otherCluster } from "../../../api/access/cluster-guard.ts";
import type { GateAnswer } from "../../../api/access/gate.ts";
import { idempotencyOf } from "../../../api/headers.ts";
import { jsonKind } from "../../../api/operations/answer-kinds.ts";
import { answerBytesTypes, anyBytesTypes } from "../../../api/operations/byte-types.ts";
import { operation, type Declaration } from "../../../api/operations/command.ts";
import { foreignFailure, mayNameAnyHost } from "../../../api/operations/dispatcher.ts";
import type { HttpOptions } from "../../../api/operations/http-options.ts";
import { answerInKeyspace } from "../../../api/operations/keyspace-request.ts";
import type { Arrived, HttpOperation, OperationAnswer } from "../../../api/operations/operation.ts";
import type { Resource } from "../../../api/operations/routes.ts";
import { queryOf } from "../../../store/format/key-path.ts";
import { noDenoOnShards, type DenoPort } from "../store/deno-port.ts";
import {
  badRequest,
  bugFailure,
  httpStatusOf,
  invalidValue,
  notApplied,
  type Failure,
} from "../../../store/failure.ts";
import { documented, optionalField, type Field } from "../../../store/field.ts";
import {
  answerData,
  answerDenoWatch,
  answerMetadata,
  denoFailure,
  failureOutsidePort,
  type DenoAction,
  type DenoCall,
} from "./routes.ts";

async function answerDeno(
  arrived: Arrived,
  { action, resource }: { readonly action: DenoAction; readonly resource: Resource },
  options: HttpOptions,
): Promise<OperationAnswer> {
  const { head, target, body, requester, keyspace: path } = arrived;
  const admission = await admitDeno(arrived, options.gate);
  const foreign = foreignFailure(arrived, options, mayNameAnyHost(head, admission));
  const rejection = foreign ?? otherCluster(head, options);
  if (rejection !== null) return denoFailure(rejection);
  // Without the metadata the clients fail. So they get it even if the token cannot be checked now.
  if (!admission.ok && (action !== "metadata" || admission.code === "unauthorized")) {
    return denoFailure(admission);
  }
  if (!isBytes(body)) return denoFailure(body);
  const [, database = ""] = /^\/deno\/([^/?]+)/.exec(target) ?? [];
  const call = { head, target, body, requester, database, action };
  const metadata = () => answerMetadata(call, path?.prefix ?? "", options.wallMs());
  if (!admission.ok) return metadata();
  const needsReplica = action !== "metadata";
  const refuse = (failure: Failure) =>
    needsReplica || httpStatusOf(failure.code) < 500
      ? failureOutsidePort(call, failure)
      : metadata();
  const ofPort = () => answerOfPort(call, admission.port.deno, options);
  const answerHere = () =>
    needsReplica
      ? (options.keyspaces?.answerInDefault?.(arrived, resource, ofPort, refuse) ?? ofPort())
      : metadata();
  if (path === undefined) return answerHere();
  const token = admission.token ?? null;
  return answerInKeyspace(
    { call: arrived, path, resource, token, refuse, answerHere, needsReplica },
    options,
  );
}

async function answerOfPort(
  call: DenoCall & Pick<Arrived, "target">,
  deno: DenoPort,
  options: HttpOptions,
): Promise<OperationAnswer> {
  const { head, target, body, action } = call;
  try {
    if (action === "watch") return await answerDenoWatch(call, deno);
    const repeated = idempotencyOf(head, { target, body });
    if (!repeated.ok) return denoFailure(repeated);
    const { idempotency } = repeated;
    const expiry = new URLSearchParams(queryOf(target)).get("expiry") ?? "date";
    const usesDates = expiry === "date";
    if (action !== "snapshot_read" && !usesDates && expiry !== "ttl") {
      return denoFailure(notApplied(invalidValue("expiry", expiry, "ttl or date")));
    }
    return await answerData(call, {
      port: deno,
      idempotency,
      usesDates,
      random: options.random,
    });
  } catch (error) {
    options.onBug?.(error);
    // The clients would repeat a write after status 500.
    return denoFailure({ ...bugFailure, outcome: "unknown" }, action === "atomic_write");
  }
}

/** Deno's client always sends a token. While the cluster asks for none, any text will do. */
function admitDeno(
  { head, target, requester }: Arrived,
  gate: HttpOptions["gate"],
): GateAnswer | Promise<GateAnswer> {
  const isOwnToken = /^Bearer +kv_/i.test(head.headers.get("authorization") ?? "");
  const admitted = gate.isOpen && !isOwnToken ? { ...head, headers: noHeaders } : head;
  return gate.admit(admitted, target, requester);
}

const noHeaders = { get: () => null, has: () => false };

const served = (action: DenoAction, description: string, types: Record<string, Field>) =>
  ({
    access: "own",
    ...(!action.startsWith("atomic_write") && { ignoresParameters: "unrelated" as const }),
    // The clients would repeat a request for ever after a 501.
    refuse: (failure: Failure) =>
      denoFailure(failure.code === "not_implemented" ? badRequest(failure.detail) : failure),
    unfitForShards: () => noDenoOnShards,
    serve: (call: Arrived, options: HttpOptions, resource: Resource) =>
      answerDeno(call, { action, resource }, options),
    ownAnswers: {
      200: { description, types },
      400: { description: "The request is malformed or over a limit. The text says why." },
      401: {
        description: "The token is not valid, or the client has the metadata of another server.",
      },
      503: { description: "Not executed, or harmless if executed twice; repeat the request." },
      default: {
        description:
          "Another failure. The text says why. With `X-KV-Outcome: unknown`, a write may have been executed.",
      },
    },
  }) as const;

const specification = "https://github.com/denoland/denokv/blob/main/proto/kv-connect.md";
const versions = v.looseObject({ supportedVersions: v.array(v.pipe(v.number(), v.integer())) });

const ofMetadata = {
  description: `The beginning of KV Connect (${specification}). Clients of Deno KV send this request.`,
  ownBody: { types: { "application/json": versions } },
  ...served("metadata", "Where the data of the database is, for one day.", {
    "application/json": v.looseObject({}),
  }),
};

/** The pattern of a database with a name. The database without a name is at the paths of Deno's own server. */
const named = String.raw`/deno/:id{[\w.-]{1,64}}`;

const writeQuery = {
  expiry: optionalField(
    v.picklist(["ttl", "date"]),
    "How `expireIn` is stored. A date holds over an outage and a restore. Default: `ttl`.",
  ),
};

function dataOperation(id: string, action: DenoAction, summary: string): HttpOperation {
  const isWatch = action === "watch";
  const types = isWatch ? anyBytesTypes : answerBytesTypes("application/x-protobuf");
  return {
    id,
    summary,
    description: "For a named database, the path begins with `/deno/NAME`.",
    route: `POST /v2/${action}`,
    patterns: [`/v2/${action}`, `${named}/v2/${action}`],
    ownBody: { description: "A message of KV Connect, in Protobuf.", types: anyBytesTypes },
    ...served(action, "A message of KV Connect.", types),
    ...(action.startsWith("atomic_write") && { query: writeQuery }),
    isData: !isWatch,
    mayStream: isWatch,
  };
}

/** It is no part of KV Connect. `kv export` asks it, because an export cannot have the databases. */
export const findDenoData = operation({
  id: "denoExists",
  summary: "Says whether Deno KV databases have keys",
  route: "GET /v1/deno",
  query: {
    prefix: optionalField(
      v.pipe(v.string(), v.regex(/^deno\/[\w.-]{0,64}\/?$/)),
      "Only databases whose `deno/NAME/` begins with this text. Default: `deno/`.",
    ),
  },
  unfitForShards: () => noDenoOnShards,
  answer: jsonKind("Whether any of the databases has a key.", v.object({ exists: v.boolean() })),
  run: ({ deno }, { prefix = "deno/" }) => deno.exists(prefix),
});

export const denoDeclarations: readonly Declaration[] = [
  findDenoData,
  {
    id: "denoMetadata",
    summary: "Opens the Deno KV database without a name",
    route: "POST /",
    ...ofMetadata,
  },
  {
    id: "namedDenoMetadata",
    summary: "Opens a named Deno KV database",
    route: "POST /deno/{id}",
    patterns: [named, `${named}/`],
    path: { id: documented(v.string(), "The name: at most 64 letters, digits, `-`, `_`, `.`.") },
    ...ofMetadata,
  },
  dataOperation("denoRead", "snapshot_read", "Reads rows of a Deno KV database"),
  dataOperation("denoWrite", "atomic_write", "Writes to a Deno KV database, all or nothing"),
  {
    ...dataOperation(
      "denoWriteBatch",
      "atomic_writes",
      "Executes many writes to a Deno KV database in their order",
    ),
    description:
      "For the client library, and not part of KV Connect. Field 1 of the body has at most 128 messages `AtomicWrite`, and " +
      "field 1 of the response has their outputs. The request needs an `Idempotency-Key`. An empty batch only asks whether " +
      "the cluster takes such batches. For a named database, the path begins with `/deno/NAME`.",
  },
  dataOperation("denoWatch", "watch", "Follows rows of a Deno KV database"),
  {
    below: "/deno/",
    pattern: "/deno/:rest{.*}",
    metricLabel: "/deno/{id}",
    isUnguarded: true,
    failure: {
      ok: false,
      code: "not_found",
      detail:
        "no such path; use /deno/NAME, with a name of 1 to 64 letters, digits, hyphens, underscores and dots",
    },
  },
];

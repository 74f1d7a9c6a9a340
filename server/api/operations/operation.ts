/**
 * One declaration for each operation of the HTTP interface. All other descriptions of the operation follow from it:
 *
 *     operation({ route, path, query, body, answer, run, command })
 *        │
 *        ├── routes.ts            finds the operation of a request; also `Allow`, the metric label, the body limit, the request class
 *        ├── dispatcher.ts        checks the token and the origin, and calls the operation
 *        ├── undeclared-parts.ts  rejects the parameters, headers and bodies that the operation would drop
 *        ├── input.ts             checks the path, the query and the body by their fields (`store/field.ts`)
 *        ├── shard-concern.ts     says which shard a request concerns
 *        ├── answer-kinds.ts      makes the answer of what `run` returns
 *        ├── description.ts       describes it in `/openapi.json`
 *        └── command.ts           the command at the prompt and in a shell, which sends a request (`sending.ts`)
 *
 * Each domain lists its declarations in `server/domains/NAME/operations.ts`, and `server/app/operations.ts` lists the
 * domains. Rights are not declared here: `run` gets a port that allows only what the token of the request does.
 */

import type * as v from "valibot";
import type { Failure, Result } from "../../store/failure.ts";
import type { Field, FieldSet, ValuesOf } from "../../store/field.ts";
import type { Fields } from "../../store/format/json-fields.ts";
import type { KeyspacePath } from "../../store/format/keyspace-path.ts";
import type { ClientPort } from "../access/client-port.ts";
import type { RightKind } from "../access/rights.ts";
import type { Idempotency } from "../headers.ts";
import type { HttpAnswer, Requester, RequestHead } from "../http/answer.ts";
import type { AnswerKind } from "./answer-kinds.ts";
import type { HttpOptions, NodeFacts } from "./http-options.ts";
import type { Resource } from "./routes.ts";
import type { ShardDeclaration } from "./shard-concern.ts";

// This trait is declared here, because `server/store` cannot import its folder `format`.
declare module "../../store/field.ts" {
  interface Traits<T> {
    /** For a field of a body that is more than one property of the JSON. */
    readonly inBody?: {
      readonly properties: FieldSet;
      read(fields: Fields, name: string): unknown;
      write(value: T): object;
    };
  }
}

/** A `Response` is for a body that arrives over time. */
export type OperationAnswer = HttpAnswer | Response;
export type Answering = OperationAnswer | Promise<OperationAnswer>;

/** A request as the server has read it. */
export interface Arrived {
  readonly head: RequestHead;
  /** The path and the query, as the client has sent them. The dispatcher removes the prefix of a keyspace. */
  readonly target: string;
  /** That prefix, on the node that the client has asked. */
  readonly keyspace?: KeyspacePath;
  /** The body, or why it was not read. */
  readonly body: Uint8Array | Failure;
  readonly requester: Requester;
}

/** The port and the node that an operation may use. */
export interface Reach {
  readonly port: ClientPort;
  readonly node: NodeFacts;
}

/** A request that has passed the gate. */
export interface Admitted extends Arrived, Reach {}

/** A request whose input is valid. */
export interface CheckedCall extends Admitted {
  readonly body: Uint8Array;
  /** The options with which the store executes the write at most once. */
  readonly once: Idempotency;
}

export interface DeclaresBatchedRoutes {
  /** The writes that `POST /v1/batch/requests` takes as items. Their responses must be small JSON. */
  readonly batchedRoutes?: readonly {
    readonly method: string;
    readonly target: RegExp;
    readonly operation: HttpOperation;
  }[];
}

/** A body that is a JSON object. */
export interface JsonBody<Body extends FieldSet> {
  /** The name of its schema in the OpenAPI document. */
  readonly component: string;
  readonly fields: Body;
  /** The request may have no body. */
  readonly isOptional?: boolean;
  /** Replaces `jsonOfBody`, to check the body as a whole before its fields. */
  readonly parse?: (head: RequestHead, body: Uint8Array) => Result<{ readonly value: unknown }>;
}

/** A body that the operation reads or writes itself: its schema for each media type. */
export interface Content {
  readonly description?: string;
  readonly types?: FieldSet;
  readonly headers?: FieldSet;
}

/** `keyspace`: the path also exists below `/keyspaces/NAME` and `/keyspaces/NAME/shards/N`. `shard`: only below the latter. */
export type PathScope = "keyspace" | "shard";

export type HttpMethod = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

export interface HttpOperation<
  Path extends FieldSet = FieldSet,
  Query extends FieldSet = FieldSet,
  Body extends FieldSet = FieldSet,
  Answer extends Field = Field,
> extends ShardDeclaration<ValuesOf<Path & Query>> {
  /** The name in the OpenAPI document, and so in generated clients. */
  readonly id: string;
  readonly summary: string;
  readonly description?: string;
  /** Such as `POST /v1/jobs/{queue}/take`. A `GET` also answers `HEAD`. */
  readonly route: `${HttpMethod} /${string}`;
  readonly path?: Path;
  readonly query?: Query;
  /** The headers that the operation reads itself. The dispatcher rejects other conditions, times to live and leases. */
  readonly headers?: FieldSet;
  /** The advice if a request has a condition, a time to live or a lease in a header that `headers` lacks. */
  readonly inPlaceOfHeaders?: string;
  readonly body?: JsonBody<Body>;
  readonly ownBody?: Content & { readonly isRequired?: boolean };
  readonly answer?: AnswerKind<Answer>;
  /** Answers that the operation makes itself, by status. */
  readonly ownAnswers?: Readonly<Record<number, Content>> & { readonly default?: Content };
  /** The failures that are particular to the operation, by status. */
  readonly errors?: Readonly<Record<number, string>>;

  /** Executes the operation. It may return a whole answer in place of the result that `answer` describes. */
  run?(
    port: ClientPort,
    input: ValuesOf<Path & Query & Body>,
    call: CheckedCall,
  ): Promise<Result<v.InferOutput<Answer>> | OperationAnswer>;
  /** In place of `run`: checks the request itself. For the most frequent requests, and for other protocols. */
  handle?(call: Admitted): Answering;
  /** In place of `run`, with `access`: answers without the gate. */
  serve?(call: Arrived, options: HttpOptions, resource: Resource): Answering;
  /** Wraps the execution at the node that the client has asked. `execute` may relay the request to another node. */
  atFirstNode?(execute: () => Answering, call: Arrived, node: NodeFacts): Answering;
  /**
   * The operation runs code of the program around a node, which *hosts* a port. Other nodes may lack that code, so the next one is
   * asked if `lacksCode` is true of a response. Such a response must say that nothing was executed.
   */
  readonly hosted?: { readonly lacksCode: (answer: OperationAnswer) => boolean };
  /** `public` needs neither a token nor a known host. `own` asks the gate and the guards itself. */
  readonly access?: "public" | "own";
  /** For another protocol: the response to a request that is rejected before the operation runs. Default: a problem document. */
  refuse?(failure: Failure): HttpAnswer;
  /**
   * The kind of right that every valid request needs. Without it, a long body is not parsed. An operation with JSON in `ownBody`
   * declares it. Default with `body`: `write` if the operation has a `scope`, otherwise `admin`.
   */
  readonly rightKind?: RightKind;
  /** Default: the operation concerns the cluster. */
  readonly scope?: PathScope;

  /** The write takes no `Idempotency-Key`, and fails with this detail if it has one. */
  readonly refusesKey?: string;
  /** An `Idempotency-Key` does not keep the write from running again. So the document does not name the header. */
  readonly ignoresKey?: boolean;
  /** A command sends the request to one node at a time, because it must not run twice. */
  readonly isExclusive?: boolean;
  /**
   * For an operation that changes nothing, and whose released versions ignore parameters that `query` lacks. Of a repeated
   * parameter, the first counts.
   *
   *   unrelated   still rejects the parameters that select data on other routes, such as `prefix` and `revision`
   *   ofKeys      for a read about the cluster: also ignores the parameters that select keys, such as `prefix` and `limit`
   *   all         for probes and metrics: ignores undeclared headers too
   */
  readonly ignoresParameters?: "unrelated" | "ofKeys" | "all";
  /** Headers that the operation accepts, although the OpenAPI document does not name them. */
  readonly otherHeaders?: readonly string[];
  /** The write takes no body, but accepts one such as `{"reason":"x"}`. That body is no part of the fingerprint of an idempotency key. */
  readonly ignoresUnrelatedJson?: boolean;
  /** The write declares no body, and decides itself whether a request may have one. */
  readonly checksBody?: boolean;
  /** The answer may be a `Response`, which takes the slower way through the server. A function decides it for each target. */
  readonly mayStream?: boolean | ((target: string) => boolean);
  /** It may need the history. If its replica has too little, another one answers (`past-requests.ts`). */
  readonly readsHistory?: boolean;
  /** `HEAD` is not supported, because the headers say nothing about the data. */
  readonly lacksHead?: boolean;
  /** A request on data: it is frequent, and an overloaded node rejects it. */
  readonly isData?: boolean;
  /** Default: that of the prefix, or the size of the largest value. */
  readonly bodyBytesMax?: number;
  /** The label `route` in the metrics. Default: the path of `route`. */
  readonly metricLabel?: string;
  /** The patterns for the router, if they do not follow from `route`. */
  readonly patterns?: readonly string[];
}

/** The settings for all paths with one prefix. */
export interface PathPrefix {
  /** Such as `/v1/jobs/`. */
  readonly below: string;
  /** The pattern for the router. The default also matches the prefix without its last slash. */
  readonly pattern?: string;
  /** The answer and the label for each path below it that no operation has. */
  readonly failure: Failure;
  /** An invalid name in the path is reported in place of `failure`, as this operation reports it. */
  readonly checkedAs?: HttpOperation;
  /** The failure is answered without the gate and the guards, because the paths belong to another protocol. */
  readonly isUnguarded?: boolean;
  readonly scope?: PathScope;
  readonly metricLabel: string;
  readonly bodyBytesMax?: number;
}

export const methodOf = ({ route }: Pick<HttpOperation, "route">): HttpMethod =>
  route.slice(0, route.indexOf(" ")) as HttpMethod;

export const mayStream = (operation: HttpOperation | undefined, target: string): boolean =>
  typeof operation?.mayStream === "function"
    ? operation.mayStream(target)
    : operation?.mayStream === true;

export const templateOf = ({ route }: Pick<HttpOperation, "route">): string =>
  route.slice(route.indexOf(" ") + 1);

/** The name of the field that a segment of a template stands for. Undefined for a fixed segment. */
export const fieldOfSegment = (segment: string): string | undefined =>
  /^\{(\w+)\}$/.exec(segment)?.[1];

/**
 * `POST /v1/kv/KEY?op=…` is one operation of the OpenAPI document, and several in fact. This file selects one by `op`,
 * describes them all together, and makes a command of each. `atomic.ts` declares them.
 */

import * as v from "valibot";
import { isBytes } from "../../../client/wire/realms.ts";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { anyBytesTypes } from "../../api/operations/byte-types.ts";
import type { Declaration, DeclaredCommand } from "../../api/operations/command.ts";
import {
  durationField,
  keyWord,
  onceField,
  onceFlag,
  valueProperties,
} from "../../api/operations/common-fields.ts";
import { pathValues, runOperation } from "../../api/operations/input.ts";
import type { CheckedCall, HttpOperation } from "../../api/operations/operation.ts";
import { foreignAnswer, sentRequestOf } from "../../api/operations/sending.ts";
import type { TransactionOperationResult } from "../../state/commands/transaction.ts";
import type { NodeAnswer } from "../../store/command-store.ts";
import { badRequest, invalidValue, type Failure } from "../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  traitsOf,
  type Field,
  type FieldSet,
  type ValuesOf,
} from "../../store/field.ts";
import { parseJson } from "../../store/format/json-fields.ts";
import { unsupportedContent } from "../../api/stored-content.ts";
import { valueJson, type JsonRow } from "../../store/format/json-row.ts";
import { queryOf, unsendableKey } from "../../store/format/key-path.ts";
import type { ReplyForms } from "../../store/format/reply-forms.ts";
import type { AtomicOperation } from "../../store/options.ts";
import { requestedTtl, touchTtlField } from "../../api/operations/deadline-fields.ts";
import { definedIn, integerField, writtenHeaders } from "./fields.ts";
import { ofOneKey } from "./key.ts";
import { deletedByDate, isDeletedByDate } from "./passed-date.ts";
import { keyCommand, keyNotFound, type KeyCommandTexts } from "./words.ts";
import { rowMetadataIn, type RowMetadata } from "../../store/format/row-header.ts";

type Op = AtomicOperation["op"];

export interface InPlace<
  Name extends Op = Op,
  Query extends FieldSet = FieldSet,
  Words extends FieldSet = FieldSet,
> {
  readonly op: Name;
  /** The parameters besides `op`. Only an operation with `ttl` takes `X-TTL`, which is equivalent. */
  readonly query: Query;
  readonly takesBody?: boolean;
  /** Returns the operation that the store executes. */
  stored(
    values: ValuesOf<Query> & { readonly key: string },
    body: Uint8Array,
  ): (AtomicOperation & { readonly op: Name }) | Failure;
  answer(
    result: TransactionOperationResult & { readonly op: Name },
    key: string,
    write: { readonly revision: number; readonly head: CheckedCall["head"] },
  ): HttpAnswer;
  readonly command: InPlaceCommand<Query, Words>;
}

/** The command has the name of the operation. Its first word is the key, and it has `--idempotency-key`. */
interface InPlaceCommand<Query extends FieldSet, Words extends FieldSet>
  extends KeyCommandTexts, Pick<DeclaredCommand<Words>, "fields" | "words" | "flags" | "check"> {
  /** Default: each field is the parameter of its name. The field `body` is the body. */
  asRequest?(values: ValuesOf<Words>): Partial<ValuesOf<Query>>;
  reply(changed: JsonRow, values: ValuesOf<Words>, deleted: RowMetadata | null): ReplyForms;
}

export const inPlace = <Name extends Op, Query extends FieldSet, Words extends FieldSet>(
  declared: InPlace<Name, Query, Words>,
): InPlace => declared;

type Executed = Parameters<InPlace["answer"]>[0];

export function inPlaceCommand(declared: InPlace): Declaration[] {
  const { op, command } = declared;
  const sent = { ...changeInPlace([declared]), query: { op: v.string(), ...declared.query } };
  return keyCommand({
    ...command,
    name: op,
    fields: { key: keyWord, ...command.fields, ...onceField },
    words: ["key", ...(command.words ?? [])],
    flags: { ...command.flags, ...onceFlag },
    isWrite: true,
    async run(store, values, signal) {
      const { key, idempotencyKey } = values as { key: string; idempotencyKey?: string };
      const { body } = values;
      const refused = unsendableKey(key);
      if (refused !== null) return refused;
      const request = sentRequestOf(sent, { ...(command.asRequest?.(values) ?? values), key, op });
      const received = await store.send(
        { ...request, also: [404], ...(isBytes(body) && { body }) },
        { signal, idempotencyKey },
      );
      if (!received.ok) return received;
      if (received.status === 404) return keyNotFound(key);
      const deleted = rowMetadataIn(received.headers);
      const row = op === "getdel" ? deletedRowIn(received, key, deleted) : parsedRowIn(received);
      if (!row?.revision) return { ...foreignAnswer, outcome: "unknown" };
      const forms = command.reply(row, values, deleted);
      const isDeleted = await isDeletedByDate(store, { ...values, key }, signal);
      return isDeleted ? { ...forms, text: () => deletedByDate } : forms;
    },
  });
}

function parsedRowIn({ bytes }: NodeAnswer): JsonRow | null {
  const json = parseJson(bytes);
  return json.ok ? (json.value as JsonRow | null) : null;
}

/** The body is the value itself. */
const deletedRowIn = (
  { headers, bytes }: NodeAnswer,
  key: string,
  row: RowMetadata | null,
): JsonRow => ({
  key,
  ...valueJson(bytes),
  ...definedIn({ contentType: (row ? row.contentType : headers.get("content-type")) ?? undefined }),
  revision: Number(headers.get("x-kv-revision")) as JsonRow["revision"],
});

async function runInPlace(
  declared: InPlace,
  values: ValuesOf<FieldSet>,
  { head, body, once, port }: CheckedCall,
): Promise<HttpAnswer | Failure> {
  const { op, query, takesBody = false } = declared;
  if (!takesBody && body.byteLength > 0) {
    const names = ["op", ...Object.keys(query)].join(", ");
    return badRequest(`\`${op}\` takes no body; use parameters: ${names}`, "body");
  }
  const unsupported = body.byteLength > 0 ? unsupportedContent(head, null) : null;
  if (unsupported !== null) return unsupported;
  const ttl = requestedTtl(head, query["ttl"] ?? durationField, values["ttl"]);
  if (!ttl.ok) return ttl;
  if (ttl.value !== undefined && !("ttl" in query)) {
    return badRequest(`\`${op}\` does not change the TTL; remove X-TTL, or use \`touch\``, "x-ttl");
  }
  const key = values["key"] as string;
  const stored = declared.stored({ ...values, key, ttl: ttl.value }, body);
  if ("ok" in stored) return stored;
  const answer = await port.store.atomic(stored, once);
  if (!answer.ok) return answer;
  return declared.answer(answer.result as Executed, key, { revision: answer.revision, head });
}

/** The parameters of all operations. One that has another type in each of them is text. */
function allParameters(all: readonly InPlace[]): FieldSet {
  const names = new Set(all.flatMap(({ query }) => Object.keys(query)));
  const described = [...names].map((name) => {
    const uses = all.flatMap(({ op, query }) =>
      name in query ? [{ op, field: query[name] as Field }] : [],
    );
    const schemas = new Set(uses.map(({ field }) => traitsOf(field).jsonSchema));
    const shared = schemas.size === 1 ? uses[0]?.field : undefined;
    const texts = uses.map(({ op, field }) => `For \`${op}\`: ${v.getDescription(field)}`);
    return [name, optionalField(shared ?? v.string(), texts.join(" "))] as const;
  });
  return Object.fromEntries(described);
}

const changed = namedObject("Changed", {
  key: v.string(),
  ...valueProperties,
  value: v.optional(v.union([integerField, v.string()])),
  revision: natural,
});

export function changeInPlace(all: readonly InPlace[]): HttpOperation {
  const names = all.map(({ op }) => op);
  const choice = `one of ${names.join(", ")}`;
  // A generated client has one type for a response. It would parse the deleted value as JSON, and lose it.
  const offered = names.filter((op) => op !== "getdel");
  const change: HttpOperation = {
    id: "change",
    summary: "Changes a value in place",
    // The body is not declared, because some generated clients could then send no request without one.
    description:
      "`append` also takes bytes as the body, in place of `value`. `op=getdel` deletes the key, and responds with the " +
      "bytes of its value. It is not in the list of `op`: with a generated client, use a transaction with `get` and `delete`.",
    route: "POST /v1/kv/{key}",
    ...ofOneKey,
    query: { op: documented(v.picklist(offered), "The operation."), ...allParameters(all) },
    headers: { "X-TTL": documented(touchTtlField, "Equivalent to `ttl`.") },
    inPlaceOfHeaders: "for a condition or a lease use PUT, DELETE or /v1/txn",
    checksBody: true,
    ownAnswers: {
      200: {
        description: "The new value. `getdel` returns the deleted value.",
        types: { "application/json": changed, ...anyBytesTypes },
        headers: writtenHeaders,
      },
    },
    errors: {
      404: "The key does not exist, for `getdel` and `touch`.",
      409: "The operation is impossible for the current value.",
    },
    handle(call) {
      const op = /(?:^|&)op=([^&]*)/.exec(queryOf(call.target))?.[1];
      const chosen = byOp.get(op ?? "");
      if (chosen !== undefined) return runOperation(chosen, call);
      const path = pathValues(change, call.target);
      const failure =
        op === undefined
          ? badRequest(`\`op\` is missing; use ${choice}, or PUT to store a value`, "op")
          : invalidValue("op", op, choice);
      return problemAnswer(path.ok ? failure : path, { write: true });
    },
  };
  const byOp = new Map<string, HttpOperation>();
  for (const each of all) {
    const query = { op: v.literal(each.op), ...each.query };
    byOp.set(each.op, {
      ...change,
      query,
      ownBody: { types: anyBytesTypes },
      run: (_, values, call) => runInPlace(each, values, call),
    });
  }
  return change;
}

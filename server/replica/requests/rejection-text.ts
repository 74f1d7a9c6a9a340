/** Turns the reason why an operation was rejected into a failure for the client, in the words that its domain declares. */

import { must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import {
  rejectionCode,
  type Rejection,
  type RejectionReasons,
  type StoredReason,
} from "../../state/commands/rejection.ts";
import type { FailedResult, RememberedSentence } from "../../state/commands/transaction.ts";
import type { Failure } from "../../store/failure.ts";

type Explanation = Pick<Failure, "detail"> & Partial<Failure>;

/** The declaration of a reason. `name` is the key of the rejection, in quotes. */
export type DeclaredReason = StoredReason & {
  /** The field of the request that has caused the problem. */
  readonly field?: string;
} & (
    | { readonly text: (name: string, ...numbers: readonly bigint[]) => string }
    /** For a reason with `details`. It may set further members of the failure. */
    | { readonly explain: (name: string, why: Rejection) => Explanation }
  );

/** A declaration for each reason of a domain. */
export type Rejections<Domain extends keyof RejectionReasons> = Readonly<
  Record<RejectionReasons[Domain], DeclaredReason>
>;

export interface DeclaresRejections {
  readonly rejections?: Readonly<Record<string, DeclaredReason>>;
}

const declared = domainTable(
  (domains: readonly DeclaresRejections[]) =>
    new Map(domains.flatMap(({ rejections = {} }) => Object.entries(rejections))),
);

export function failureOf({ why }: FailedResult): Failure {
  const code = "sentence" in why ? why.code : rejectionCode(why.reason);
  const { detail, ...more } = "sentence" in why ? rememberedText(why) : declaredText(why);
  return { ok: false, code, detail, outcome: "not_applied", ...more };
}

function declaredText(why: Rejection): Explanation {
  const reason = must(declared().get(why.reason), "a domain declares each reason");
  const name = JSON.stringify(why.key);
  const explained =
    "text" in reason ? { detail: reason.text(name, ...why.numbers) } : reason.explain(name, why);
  return reason.field === undefined ? explained : { field: reason.field, ...explained };
}

/** A stored result may have a whole sentence (`server/state/earlier/sentences.ts`). The end of a sentence tells which field it is about. */
const fieldsOfSentences: readonly (readonly [end: RegExp, field: string])[] = [
  [/ would be below -?\d+$/, "min"],
  [/ would be above -?\d+$/, "max"],
  [/ is not a decimal integer of 64 bits$/, "key"],
  [/ is not an integer of 64 bits$/, "by"],
  [/ bytes long, the most is \d+$/, "value"],
  [/; name a smaller one or a limit$/, "limit"],
];

function rememberedText({ code, sentence }: RememberedSentence): Explanation {
  const found = fieldsOfSentences.find(([end]) => end.test(sentence));
  const field = code === "not_found" ? "lease" : found?.[1];
  return field === undefined ? { detail: sentence } : { detail: sentence, field };
}

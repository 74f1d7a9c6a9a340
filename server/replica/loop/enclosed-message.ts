/**
 * The messages that replicas send each other in the envelopes `ask` and `answer` (`server/protocol/envelope.ts`), and
 * their decoder. A new message needs a shape in `askShape`. The compiler then demands its route in `dispatcher.ts`.
 */

import * as v from "valibot";
import { decodeJson } from "../../base/json.ts";
import { objectOf, shaped } from "../../protocol/peer-json.ts";
import type { Answer, Ask } from "../../protocol/peer-message.ts";
import { isHistoryMessage, readHistoryMessage } from "../history/history-messages.ts";
import { barrierShape } from "../members/barriers.ts";
import { clusterAnswerIn, clusterRequestShape } from "../members/cluster-requests.ts";
import { recordAnswerIn, recordQuestionShape } from "../trace/tracer.ts";
import { spaceMessageShape } from "./space/group-space.ts";
import { comparisonMessageShape } from "./replica-comparison.ts";

/** The JSON in an `ask`. Its `kind` becomes the type of the message. */
const askShape = v.variant("kind", [
  comparisonMessageShape,
  spaceMessageShape,
  barrierShape,
  clusterRequestShape,
  recordQuestionShape,
]);

interface Enclosed<Type, Content> {
  readonly type: Type;
  readonly requestId: number;
  readonly content: Content;
}

type ByKind<Content> = Content extends { kind: infer Kind } ? Enclosed<Kind, Content> : never;
type AskedInJson = ByKind<v.InferOutput<typeof askShape>>;

export type EnclosedMessage = NonNullable<ReturnType<typeof decodeAsk | typeof decodeAnswer>>;

/** Null if the body is invalid, or is a message of a later version. */
export const decodeEnclosed = (envelope: Ask | Answer): EnclosedMessage | null =>
  envelope.type === "ask" ? decodeAsk(envelope) : decodeAnswer(envelope);

function decodeAsk({ requestId, body }: Ask) {
  if (isHistoryMessage(body)) {
    const content = readHistoryMessage(body);
    return content && ({ type: "history", requestId, content } as const);
  }
  const content = shaped(askShape, decodeJson(body));
  return content && ({ type: content.kind, requestId, content } as AskedInJson);
}

/** Two of the responses have no `kind`. Pulses do not get here, because `Replica.receive` does not queue them. */
function decodeAnswer({ requestId, body }: Answer) {
  const value = decodeJson(body);
  const fields = objectOf(value) ?? {};
  if (fields["kind"] === "passed") return { type: "passed", requestId, content: null } as const;
  if ("arrivedMs" in fields) {
    const content = recordAnswerIn(fields);
    return content && ({ type: "traceRecord", requestId, content } as const);
  }
  const content = clusterAnswerIn(value);
  return content === undefined ? null : ({ type: "clusterAnswer", requestId, content } as const);
}

/**
 * The content of relay messages as values for msgpack: `[kind, field, …]`. The reader checks the type and the range of every
 * field. The numbers and the order must never change, because nodes of different versions talk to each other.
 */

import { unreachable } from "../../base/assert.ts";
import type {
  ExchangeProgress,
  HeaderPairs,
  RelayAnswerHead,
  RelayContent,
  RelayRequestHead,
} from "../../protocol/relay-message.ts";
import { groupNumberMax } from "./frame.ts";
import { MalformedMessage, MessageFields, namesByNumber } from "./message-fields.ts";

/** Maximum headers, and maximum exchanges, in one message. */
export const relayListLengthMax = 1 << 16;

const kindNumbers = {
  hello: 1,
  welcome: 2,
  noSession: 3,
  request: 4,
  rejection: 5,
  answer: 6,
  part: 7,
  progress: 8,
  abort: 9,
} as const satisfies Record<RelayContent["kind"], number>;
const kinds = namesByNumber<RelayContent["kind"]>(kindNumbers);

const bodyNumbers = { none: 1, bytes: 2, stream: 3 } as const;
const bodies = namesByNumber<RelayAnswerHead["body"]>(bodyNumbers);

export function relayTuple(content: RelayContent): unknown[] {
  const kind = kindNumbers[content.kind];
  switch (content.kind) {
    case "hello":
      return [kind, content.nonce];
    case "welcome":
      return [kind, content.nonce, content.session];
    case "noSession":
      return [kind, content.session];
    case "request": {
      const { session, id, group, method, target, headers, isTrusted, bodyBytes, data } = content;
      const address = content.address ?? "";
      return [
        kind,
        session,
        id,
        group,
        method,
        target,
        headers,
        address,
        isTrusted,
        bodyBytes,
        data,
      ];
    }
    case "rejection":
      return [kind, content.session, content.id];
    case "answer": {
      const { session, id, status, headers, body, bodyBytes, data } = content;
      return [kind, session, id, status, headers, bodyNumbers[body], bodyBytes, data];
    }
    case "part":
      return [
        kind,
        content.session,
        content.id,
        content.isFromCaller,
        content.offset,
        content.data,
      ];
    case "progress": {
      const exchanges = content.exchanges.map(({ id, sent, credit }) => [id, sent, credit]);
      return [kind, content.session, content.isFromCaller, exchanges];
    }
    case "abort":
      return [kind, content.session, content.id, content.isFromCaller];
    default:
      return unreachable(content);
  }
}

/** Throws a `MalformedMessage` if the content is invalid. */
export function readRelayContent(fields: MessageFields): RelayContent {
  const content = readKind(fields.oneOf(kinds), fields);
  fields.end(content.kind);
  return content;
}

function readKind(kind: RelayContent["kind"], f: MessageFields): RelayContent {
  switch (kind) {
    case "hello":
      return { kind, nonce: f.integer() };
    case "welcome":
      return { kind, nonce: f.integer(), session: f.integer() };
    case "noSession":
      return { kind, session: f.integer() };
    case "request":
      return readRequestHead(f);
    case "rejection":
      return { kind, session: f.integer(), id: f.integer() };
    case "answer":
      return readAnswerHead(f);
    case "part":
      return {
        kind,
        session: f.integer(),
        id: f.integer(),
        isFromCaller: f.boolean(),
        offset: f.integer(),
        data: f.bytes(),
      };
    case "progress":
      return {
        kind,
        session: f.integer(),
        isFromCaller: f.boolean(),
        exchanges: f.list(relayListLengthMax).map(readProgress),
      };
    case "abort":
      return { kind, session: f.integer(), id: f.integer(), isFromCaller: f.boolean() };
    default:
      return unreachable(kind);
  }
}

function readRequestHead(f: MessageFields): RelayRequestHead {
  const head: RelayRequestHead = {
    kind: "request",
    session: f.integer(),
    id: f.integer(),
    group: f.integer(),
    method: f.text(),
    target: f.text(),
    headers: readHeaders(f),
    address: f.text() || null,
    isTrusted: f.boolean(),
    bodyBytes: f.integer(),
    data: f.bytes(),
  };
  if (head.group > groupNumberMax) throw new MalformedMessage(`a group is above ${groupNumberMax}`);
  requireFit(head);
  return head;
}

function readAnswerHead(f: MessageFields): RelayAnswerHead {
  const head: RelayAnswerHead = {
    kind: "answer",
    session: f.integer(),
    id: f.integer(),
    status: f.integer(),
    headers: readHeaders(f),
    body: f.oneOf(bodies),
    bodyBytes: f.integer(),
    data: f.bytes(),
  };
  if (head.status < 200 || head.status > 599)
    throw new MalformedMessage("a status is not from 200 to 599");
  if (head.body !== "bytes" && head.bodyBytes > 0)
    throw new MalformedMessage("a stream or a missing body has a size");
  requireFit(head);
  return head;
}

function requireFit({ data, bodyBytes }: RelayRequestHead | RelayAnswerHead): void {
  if (data.byteLength > bodyBytes) throw new MalformedMessage("a body is longer than its size");
}

function readHeaders(f: MessageFields): HeaderPairs {
  return f.list(relayListLengthMax).map((value) => {
    const pair = new MessageFields(value, "header");
    const header = [pair.text(), pair.text()] as const;
    pair.end("header");
    return header;
  });
}

function readProgress(value: unknown): ExchangeProgress {
  const f = new MessageFields(value, "progress");
  const progress = { id: f.integer(), sent: f.integer(), credit: f.integer() };
  f.end("progress");
  return progress;
}

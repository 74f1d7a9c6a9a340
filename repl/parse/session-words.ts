/** Parses the arguments of `lease`, `lock` and `election`. */

import { parseDuration } from "../../server/store/format/duration.ts";
import { unreachable } from "../../server/raft/assert.ts";
import type { Entering, QueueKind, SessionWrite } from "../../server/store/sessions.ts";
import { revisionOfText } from "../../server/state/commands/integer.ts";
import { queueNameProblem } from "../../server/store/format/transaction-json.ts";
import { renderKey, shorten } from "../../server/store/format/terminal-text.ts";
import { readFlags } from "./flags.ts";
import { actionForms, actionsOf, type SessionName } from "./usage.ts";
import type { WordArguments } from "./word-arguments.ts";
import type { Problem } from "./words.ts";

/** A request about leases, locks or elections. */
export type SessionQuestion =
  | {
      readonly name: "lease";
      readonly action: "grant";
      readonly ttlMs: number;
      readonly options: SessionWrite;
    }
  | {
      readonly name: "lease";
      readonly action: "keepalive" | "show" | "revoke";
      readonly lease: number;
    }
  | {
      readonly name: QueueKind;
      readonly action: "enter";
      readonly queue: string;
      readonly asked: Entering;
      readonly options: SessionWrite;
    }
  | { readonly name: QueueKind; readonly action: "show"; readonly queue: string }
  | {
      readonly name: QueueKind;
      readonly action: "leave";
      readonly queue: string;
      readonly token: number;
    }
  | {
      readonly name: "election";
      readonly action: "proclaim";
      readonly queue: string;
      readonly token: number;
      readonly value: Uint8Array;
    };

/** `election watch`, which runs until it is interrupted. */
export interface LeadersQuestion {
  readonly name: "leaders";
  readonly election: string;
}

export type ParsedSession =
  | { readonly ok: true; readonly command: SessionQuestion | LeadersQuestion }
  | Problem;

export function parseSession(words: WordArguments): ParsedSession {
  const name = words.name as SessionName;
  const actions = actionsOf(name);
  const action = words.texts()[0];
  if (action === undefined || !Object.hasOwn(actions, action)) {
    const detail = action === undefined ? `${name} needs an action` : `${name} has no such action`;
    return words.wrong({ position: 0, detail, advice: `the actions are: ${actionForms(name)}` });
  }
  const first = Object.keys(actions)[0] ?? "";
  const stray = action === first ? undefined : [...words.flags.keys()][0];
  if (stray !== undefined) {
    const detail = `${name} ${action} has no flag --${stray}`;
    const advice = `use it with ${name} ${first}`;
    return words.wrongFlag({ ok: false, flag: stray, detail, advice });
  }
  const problem = wrongCount(words, `${name} ${action} ${actions[action]?.words}`);
  if (problem !== null) return problem;
  return name === "lease" ? parseLease(words, action) : parseQueue(words, name, action);
}

/** The problem if there are fewer or more words than in `form`, such as `lock release NAME TOKEN`. */
function wrongCount(words: WordArguments, form: string): Problem | null {
  const [, action = "", ...needed] = form.split(" ");
  const usage = `usage: ${form}`;
  for (const [at, word] of needed.entries()) {
    if (words.has(at + 1)) continue;
    return words.wrong({ position: at + 1, detail: `${action} needs a ${word}`, advice: usage });
  }
  const position = needed.length + 1;
  const extra = words.texts()[position];
  if (extra === "--" && (action === "acquire" || action === "campaign")) {
    const detail = "the prompt cannot run a command while a lock is held";
    return words.wrong({ position, detail, advice: `in a shell: kv ${form} -- COMMAND` });
  }
  if (extra === undefined || extra.startsWith("--")) return words.tooMany(position);
  const detail = `unexpected word after ${form}`;
  return words.wrong({ position, detail, advice: "put quotes around a word that contains spaces" });
}

function parseLease(words: WordArguments, action: string): ParsedSession {
  const text = words.texts()[1] ?? "";
  if (action === "grant") {
    const ttlMs = parseDuration(text);
    if (ttlMs === null) {
      const detail = `${renderKey(shorten(text))} is not a time`;
      return words.wrong({ position: 1, detail, advice: "for example: lease grant 30s" });
    }
    const flags = readFlags(words.flags, (reader) => reader.once());
    if (!flags.ok) return words.wrongFlag(flags);
    return { ok: true, command: { name: "lease", action, ttlMs, options: flags.options } };
  }
  const lease = revisionOfText(text);
  if (lease === null || lease === 0) {
    const detail = "the lease id is not a number from 1";
    return words.wrong({ position: 1, detail, advice: `for example: lease ${action} 7` });
  }
  const known = action as "keepalive" | "show" | "revoke";
  return { ok: true, command: { name: "lease", action: known, lease } };
}

function parseQueue(words: WordArguments, name: QueueKind, action: string): ParsedSession {
  const queue = words.text(1);
  if (typeof queue !== "string") return queue;
  const problem = queueNameProblem(queue);
  if (problem !== null) {
    const advice = "for example: lock acquire deploy";
    return words.wrong({ position: 1, detail: `the name ${problem}`, advice });
  }
  switch (action) {
    case "acquire":
      return parseEntering(words, { name, queue, value: new Uint8Array() });
    case "campaign":
      return parseEntering(words, { name, queue, value: words.bytes(2) ?? new Uint8Array() });
    case "show":
      return { ok: true, command: { name, action, queue } };
    case "watch":
      return { ok: true, command: { name: "leaders", election: queue } };
    default:
  }
  const token = revisionOfText(words.texts()[2] ?? "");
  if (token === null || token === 0) {
    const detail = "the token is not a number from 1";
    const advice = `${name} show prints the token of the holder`;
    return words.wrong({ position: 2, detail, advice });
  }
  if (action !== "proclaim") return { ok: true, command: { name, action: "leave", queue, token } };
  const value = words.bytes(3) ?? new Uint8Array();
  return { ok: true, command: { name: "election", action, queue, token, value } };
}

/** Without `--ttl`. A person has enough time to renew the lease by hand. */
const ttlMsDefault = 30_000;

function parseEntering(
  words: WordArguments,
  { name, queue, value }: { name: QueueKind; queue: string; value: Uint8Array },
): ParsedSession {
  const flags = readFlags(words.flags, (reader) => ({
    asked: { lease: null, ttlMs: ttlMsDefault, waitMs: 0, ...reader.entering(), value },
    options: reader.once(),
  }));
  if (!flags.ok) return words.wrongFlag(flags);
  return { ok: true, command: { name, action: "enter", queue, ...flags.options } };
}

/** Returns the addition to the message if the user interrupts the request before its answer. */
export function unknownSessionOutcome(question: SessionQuestion): string {
  switch (question.action) {
    case "show":
      return "";
    case "enter":
      return "; the request may stay in the queue until its lease expires";
    case "grant":
    case "keepalive":
    case "revoke":
    case "leave":
    case "proclaim":
      return `; it may have happened: check with ${question.name} show`;
    default:
      return unreachable(question);
  }
}

/** `kv standby`: shows and changes a standby, and lists the standbys of a cluster. */

import { counted } from "../../server/store/format/counted.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import type { Result } from "../../server/store/failure.ts";
import type { FollowerInfo, Promoted, StandbyInfo } from "../../server/store/standby.ts";
import { parseRate } from "../../node/config/follow-settings.ts";
import { UsageError } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import { refuse } from "./client-commands.ts";

export const standbyActions = {
  show: "Show how far the standby is (default)",
  list: "List the standbys of a cluster; ask all its nodes",
  suspend: "Disconnect from the source; with a name from the list, ask the nodes of the source",
  resume: "Continue after suspend",
  rate: "Limit the bytes per second, such as 10MB; 0: no limit",
  off: "End the following for good; the data stays readable, with tokens for ten minutes",
  promote: "Make the standby a cluster of its own",
} as const;

type Action = keyof typeof standbyActions;

export interface StandbyCommand {
  readonly words: readonly string[];
  readonly endpoints: readonly string[];
  readonly mode: Mode;
  readonly isForced: boolean;
}

export async function runStandby(command: StandbyCommand): Promise<void> {
  const { words, endpoints, mode } = command;
  const [action = "show", ...rest] = words;
  if (!isAction(action)) {
    const actions = Object.keys(standbyActions).join(", ");
    throw new UsageError(`there is no action "${action}"; use one of ${actions}`);
  }
  const { usage = "", least = 0 } = argumentOf[action] ?? {};
  if (rest.length < least || rest.length > (usage === "" ? 0 : 1))
    throw new UsageError(`usage: kv standby ${action}${usage}`);
  if (action === "list") return print(mode, await followersOf(endpoints), followersText);
  const [name] = rest;
  if ((action === "suspend" || action === "resume") && name !== undefined)
    return print(mode, await changedFollowers(endpoints, name, action), followersText);
  if (action === "promote") {
    const path = `/v1/standby/promote${command.isForced ? "?force" : ""}`;
    return print(mode, await ask<Promoted>(endpoints, "POST", path), promotedText);
  }
  await print(mode, await changed(action, rest[0] ?? "", endpoints), standbyText);
}

const argumentOf: {
  readonly [Name in Action]?: { readonly usage: string; readonly least: 0 | 1 };
} = {
  rate: { usage: " BYTES", least: 1 },
  suspend: { usage: " [NAME]", least: 0 },
  resume: { usage: " [NAME]", least: 0 },
};

const isAction = (word: string): word is Action => Object.hasOwn(standbyActions, word);

function changed(
  action: Exclude<Action, "list" | "promote">,
  word: string,
  endpoints: readonly string[],
): Promise<StandbyInfo> {
  if (action === "show") return ask(endpoints, "GET", "/v1/standby");
  if (action !== "rate") return ask(endpoints, "POST", `/v1/standby/${action}`);
  const bytes = word === "0" ? null : parseRate({ text: word, from: "the rate" });
  return ask(endpoints, "PUT", "/v1/standby/rate", JSON.stringify({ bytes }));
}

/** Returns the JSON of a successful answer. Otherwise it prints the error and ends the process. */
async function ask<T extends object>(
  endpoints: readonly string[],
  method: "GET" | "POST" | "PUT",
  path: string,
  body?: string,
): Promise<T> {
  const answer = await tryAsk(endpoints, method, path, body);
  if (!answer.ok) refuse(answer, "text");
  return JSON.parse(answer.text) as T;
}

async function tryAsk(
  endpoints: readonly string[],
  method: "GET" | "POST" | "PUT",
  path: string,
  body?: string,
): Promise<Result<{ readonly text: string }>> {
  const kv = directClient(endpoints, { idempotencyKeys: false });
  const request = { method, path, isExclusive: true, ...(body === undefined ? {} : { body }) };
  const answer: Result<{ readonly bytes: Uint8Array }> = await answered(() => kv.request(request));
  if (!answer.ok) return answer;
  return { ok: true, text: new TextDecoder().decode(answer.bytes) };
}

/** Each node knows only its own standbys. A node that does not answer is named, and the others are asked. */
async function followersOf(
  endpoints: readonly string[],
  method: "GET" | "POST" = "GET",
  path = "/v1/followers",
): Promise<FollowerInfo[]> {
  const answers = await Promise.all(endpoints.map((endpoint) => tryAsk([endpoint], method, path)));
  const found: FollowerInfo[] = [];
  for (const answer of answers) {
    if (answer.ok)
      found.push(...(JSON.parse(answer.text) as { readonly followers: FollowerInfo[] }).followers);
    else if (answer.code === "unreachable" && answers.some(({ ok }) => ok))
      printStderr(`kv: ${answer.detail}`);
    else refuse(answer, "text");
  }
  return found;
}

/** The standby may connect to another node of the source later, so all nodes have to know of it. */
async function changedFollowers(
  endpoints: readonly string[],
  name: string,
  action: "suspend" | "resume",
): Promise<FollowerInfo[]> {
  const known = await followersOf(endpoints);
  if (!known.some((follower) => follower.name === name)) {
    const names = known.map((follower) => follower.name).join(", ") || "none";
    const detail = `no standby ${name} is connected to these nodes; connected: ${names}`;
    refuse({ ok: false, code: "not_found", detail, outcome: "not_applied" }, "text");
  }
  return followersOf(endpoints, "POST", `/v1/followers/${name}/${action}`);
}

async function print<T>(mode: Mode, answer: T, text: (answer: T) => string): Promise<void> {
  await write(process.stdout, `${mode === "json" ? jsonLine(answer) : text(answer)}\n`);
}

/** Operators wait for "0 entries behind" before a promotion, so a node that may lack entries must not say that. */
function behind(
  { state, lagEntries, lagMs }: StandbyInfo | FollowerInfo,
  { hasData = true, isKnown = true } = {},
): string {
  if (state === "copying" || !hasData) return "no complete copy yet";
  const age = lagMs === null ? null : `${(lagMs / 1000).toFixed(1)} s`;
  if (!isKnown) return age === null ? "lag unknown" : `lag unknown, data ${age} old`;
  return `${counted(lagEntries, "entry", "entries")} behind${age === null ? "" : `, ${age}`}`;
}

export function standbyText(standby: StandbyInfo): string {
  const { state, source, copies, receivedBytes, problem, revision } = standby;
  const isFollowing = state === "following";
  // Nodes of earlier versions do not send `lagKnown`.
  const lagKnown = (standby.lagKnown as boolean | undefined) ?? isFollowing;
  const parts = [
    `${state} ${source.replace(/^http:\/\//, "")}`,
    behind(standby, { hasData: revision > 0 || isFollowing, isKnown: lagKnown }),
    `copied ${counted(copies, "time", "times")}`,
    `received ${(receivedBytes / 1e6).toFixed(1)} MB`,
  ];
  return `${parts.join("   ")}${problem === null ? "" : `\n${problem}`}`;
}

export const followersText = (followers: readonly FollowerInfo[]): string =>
  followers.length === 0
    ? "no standby is connected"
    : followers
        .map((each) =>
          [each.name, each.address ?? "unknown address", each.state, behind(each)].join("   "),
        )
        .join("\n");

const promotedText = ({ clusterId, revision }: Promoted): string =>
  `this node is now cluster ${clusterId}, as of entry ${revision} of its source; ` +
  "add members with kv member add";

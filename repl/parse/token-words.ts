/** Parses the arguments of `token`. */

import { parseDuration } from "../../server/store/format/duration.ts";
import type { NewToken, Rights } from "../../server/store/tokens.ts";
import type { GivenFlags } from "./flags.ts";
import { actionForms, actionsOf } from "./usage.ts";
import type { WordArguments } from "./word-arguments.ts";
import type { Problem } from "./words.ts";

export type TokenQuestion =
  | { readonly name: "token"; readonly action: "create"; readonly asked: NewToken }
  | { readonly name: "token"; readonly action: "list" | "whoami" }
  /** `which` is the id of a token, or the name of all that end. */
  | { readonly name: "token"; readonly action: "revoke"; readonly which: string };

type ParsedToken = { readonly ok: true; readonly command: TokenQuestion } | Problem;

const name = "token";
/** Separates the values of a flag that is given several times. Keys do not contain it. */
const separator = "\0";

export function parseToken(words: WordArguments): ParsedToken {
  const [action, what, ...more] = words.texts();
  const advice = `the actions are: ${actionForms(name)}`;
  if (action === undefined || !Object.hasOwn(actionsOf(name), action)) {
    const detail = action === undefined ? "token needs an action" : "token has no such action";
    return words.wrong({ position: 0, detail, advice });
  }
  const needsWord = action === "create" || action === "revoke";
  if (needsWord && what === undefined) {
    const needed = action === "create" ? "a name" : "the id or the name of a token";
    return words.wrong({ position: 1, detail: `token ${action} needs ${needed}`, advice });
  }
  const extra = words.tooMany(needsWord ? 2 : 1);
  if (extra !== null || more.length > 0)
    return extra ?? words.wrong({ position: 2, detail: "", advice });
  const [stray] = action === "create" ? [] : words.flags.keys();
  if (stray !== undefined) {
    const detail = `token ${action} has no flag --${stray}`;
    return words.wrongFlag({ ok: false, flag: stray, detail, advice: "use it with token create" });
  }
  if (action === "create") return parseCreate(words, what ?? "");
  if (action === "revoke") return { ok: true, command: { name, action, which: what ?? "" } };
  return { ok: true, command: { name, action: action as "list" | "whoami" } };
}

function parseCreate(words: WordArguments, tokenName: string): ParsedToken {
  const { flags } = words;
  const ttl = flags.get("ttl");
  const ttlMs = ttl === undefined ? undefined : parseDuration(String(ttl));
  if (ttlMs === null) {
    const detail = "--ttl is not a time";
    return words.wrongFlag({ ok: false, flag: "ttl", detail, advice: "use a time, such as 90d" });
  }
  const rights = rightsOf(flags);
  if (Object.keys(rights).length === 0) {
    const detail = "token create needs a right";
    const advice = "give --write, --read or --watch with a prefix, --monitor or --admin";
    return words.wrong({ position: 2, detail, advice });
  }
  const lasts = ttlMs === undefined ? {} : { ttlMs };
  const asked = { name: tokenName, rights, ...lasts };
  return { ok: true, command: { name, action: "create", asked } };
}

function rightsOf(flags: GivenFlags): Rights {
  const lists = (["watch", "read", "write"] as const).flatMap((action) => {
    const given = flags.get(action);
    return given === undefined ? [] : [[action, String(given).split(separator)] as const];
  });
  return {
    ...Object.fromEntries(lists),
    ...(flags.has("monitor") ? { monitor: true } : {}),
    ...(flags.has("admin") ? { admin: true } : {}),
  };
}

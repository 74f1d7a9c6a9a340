/**
 * The operations of standbys. A source answers `/v1/log` and `/v1/followers`, and a standby answers `/v1/standby`.
 * `kv standby` asks several nodes, so it exists only in a shell (`cmd/requests/standby.ts`).
 */

import * as v from "valibot";
import { unbuffered } from "../../api/http/answer.ts";
import { plainJson, plainKind } from "../../api/operations/answer-kinds.ts";
import { answerBytesTypes } from "../../api/operations/byte-types.ts";
import { operation, type Declaration } from "../../api/operations/command.ts";
import { objectValues } from "../../api/operations/input.ts";
import type { CheckedCall } from "../../api/operations/operation.ts";
import { index, term } from "../../raft/entry.ts";
import { keyspaceNameForm } from "../../state/catalog/catalog.ts";
import { invalidValue, type Failure } from "../../store/failure.ts";
import {
  documented,
  frozenList,
  natural,
  optionalField,
  refusedIf,
  valueOfText,
  withTraits,
  type Field,
} from "../../store/field.ts";
import { parseRequestJson } from "../../store/format/request-json.ts";
import {
  followerJson,
  promotedJson,
  rateBytesMax,
  rateBytesMin,
  reportedLacksMax,
  sourceJson,
  standbyDirectoryHeader,
  standbyJson,
  type FollowPosition,
} from "../../store/standby.ts";

/** A parameter that is a switch. It takes any value. */
const switchField = (text: string) => optionalField(v.unknown(), text);

const isSet = (value: unknown): boolean =>
  typeof value === "string" && !/^(?:false|0|no|off)$/i.test(value);

// ------------------------------------------------------------------ the log of a source

const followerNameForm = "[\\w.-]{1,64}";

const followerName = v.message(
  v.pipe(v.string(), v.regex(new RegExp(`^${followerNameForm}$`))),
  "1 to 64 letters, digits, `.`, `_` and `-`",
);

const wholeNumber = withTraits(v.message(v.pipe(v.number(), v.integer()), "a whole number"), {
  fromText: (text) => (/^\d{1,16}$/.test(text) && Number(text) < 2 ** 53 ? Number(text) : text),
});

const streamRate = v.pipe(
  wholeNumber,
  refusedIf(
    (rate) => rate < rateBytesMin,
    (field, rate) => invalidValue(field, rate, `at least ${rateBytesMin}`),
  ),
);

/** A parameter of a stream. `run` checks it, because a request that asks for no stream ignores it. */
const streamParameter = (jsonSchema: object, text: string) =>
  optionalField(withTraits(v.string(), { jsonSchema }), text);

const streamParameters = {
  rate: streamParameter({ type: "integer", minimum: rateBytesMin }, "Maximum bytes in a second."),
  name: streamParameter({ type: "string" }, "A name of the standby, for `/v1/followers`."),
};

const streamType = "application/vnd.kv.log";
const streaming = {
  mayStream: true,
  lacksHead: true,
  scope: "shard",
  otherHeaders: [standbyDirectoryHeader],
} as const;

const directoryId = v.message(
  v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/)),
  "32 hexadecimal digits",
);

async function follow(
  { head, port, requester }: CheckedCall,
  given: { readonly rate: string | undefined; readonly name: string | undefined },
  position: FollowPosition,
): Promise<Response | Failure> {
  const rate = valueOfText(v.optional(streamRate), "rate", given.rate);
  if (!rate.ok) return rate;
  const name = valueOfText(followerName, "name", given.name ?? "unnamed");
  if (!name.ok) return name;
  const header = standbyDirectoryHeader.toLowerCase();
  const directory = valueOfText(
    v.optional(directoryId),
    header,
    head.headers.get(header) ?? undefined,
  );
  if (!directory.ok) return directory;
  const opened = await port.operations.follow({
    name: name.value,
    directory: directory.value,
    address: requester.address ?? null,
    rateBytes: rate.value ?? null,
    ...position,
  });
  if (!opened.ok) return opened;
  return new Response(opened.body, { headers: { "Content-Type": streamType, ...unbuffered } });
}

const readLog = operation({
  ...streaming,
  id: "log",
  summary: "For standbys: describes the cluster or, with `after`, streams its entries",
  route: "GET /v1/log",
  query: {
    newest: switchField("The revision includes all writes that were acknowledged before."),
    state: switchField("For archivers: adds the hashes, the time of the log and the keyspaces."),
    after: optionalField(wholeNumber, "Stream the entries after this one."),
    term: streamParameter({ type: "integer", minimum: 0 }, "The term of that entry."),
    ...streamParameters,
  },
  ownAnswers: {
    200: {
      description: "The cluster, or a stream that does not end.",
      types: { "application/json": sourceJson, ...answerBytesTypes(streamType) },
    },
  },
  errors: {
    409: "The standby has entries that this cluster lacks.",
    410: "The log does not go back so far. Get a copy.",
  },
  async run({ operations }, { newest, state, after, ...given }, call) {
    if (after === undefined) {
      const found = await operations.source(isSet(newest), isSet(state));
      return found.ok ? plainJson(found.source) : found;
    }
    if (given.term === undefined) return invalidValue("term", null, "a whole number");
    const read = valueOfText(wholeNumber, "term", given.term);
    if (!read.ok) return read;
    return follow(call, given, { kind: "entries", after: index(after), term: term(read.value) });
  },
});

const copyState = operation({
  ...streaming,
  id: "logCopy",
  summary: "For standbys: streams the whole state",
  route: "GET /v1/log/copy",
  query: {
    id: optionalField(wholeNumber, "Continue the transfer of this copy."),
    offset: optionalField(wholeNumber, "The bytes of it that have arrived."),
    ...streamParameters,
  },
  ownAnswers: { 200: { description: "The copy.", types: answerBytesTypes(streamType) } },
  run: (_, { id, offset = 0, ...given }, call) =>
    follow(call, given, { kind: "copy", part: id === undefined ? null : { id, offset } }),
});

// ------------------------------------------------------------------ the standbys of a source

/** The router matches only these words. */
const actionSegment = <const Action extends string>(...actions: Action[]): Field<Action> =>
  withTraits(documented(v.picklist(actions), "The change."), {
    segment: `(?:${actions.join("|")})`,
  });

/** A change without a body. The commands send an idempotency key with it. */
const plainChange = { ignoresKey: true, ignoresUnrelatedJson: true };

const aboutFollowers = {
  answer: plainKind(
    "The standbys of this node.",
    v.object({ followers: frozenList(followerJson) }),
  ),
};

export const listFollowers = operation({
  ...aboutFollowers,
  id: "followers",
  summary: "The standbys that are connected to this node",
  route: "GET /v1/followers",
  ignoresParameters: "ofKeys",
  run: ({ operations }) => operations.followers(),
});

export const changeFollower = operation({
  ...aboutFollowers,
  ...plainChange,
  id: "changeFollower",
  summary: "Suspends or resumes a standby at this node",
  route: "POST /v1/followers/{standby}/{action}",
  path: {
    standby: withTraits(
      documented(
        v.string(),
        "A name selects all standbys that have it. `NAME.ID`, with the first 8 digits of `directory`, selects one.",
      ),
      {
        segment: followerNameForm,
      },
    ),
    action: actionSegment("suspend", "resume"),
  },
  run: ({ operations }, { standby, action }) =>
    operations.changeFollower({ name: standby, kind: action }),
});

const reportStandby = operation({
  ...plainChange,
  id: "reportStandby",
  summary: "For standbys: reports to the cluster, which warns if the reports stop",
  route: "POST /v1/log/report",
  otherHeaders: [standbyDirectoryHeader],
  query: {
    name: documented(followerName, "The name of the standby, for `/v1/health`."),
    paused: optionalField(v.literal("true"), "No further report is due."),
    lacks: optionalField(v.string(), "The keyspaces without a current copy, separated by commas."),
  },
  answer: plainKind("The report is accepted.", v.object({})),
  errors: { 409: "The cluster knows too many standbys." },
  async run({ operations }, { name, paused, lacks: text }) {
    const lacks = text?.split(",") ?? [];
    if (lacks.length > reportedLacksMax || !lacks.every((each) => keyspaceNameForm.test(each)))
      return invalidValue(
        "lacks",
        text,
        `at most ${reportedLacksMax} names of keyspaces, separated by commas`,
      );
    return operations.reportStandby({ name, isPaused: paused !== undefined, lacks });
  },
});

// ------------------------------------------------------------------ a standby

const onStandby = {
  answer: plainKind("The state of the standby.", standbyJson),
  errors: { 409: "This node is not a standby, or the change is not possible now." },
};

export const showStandby = operation({
  ...onStandby,
  id: "standby",
  summary: "On a standby: how far it is",
  route: "GET /v1/standby",
  ignoresParameters: "ofKeys",
  patterns: ["/v1/standby", "/v1/standby/"],
  run: ({ operations }) => operations.standby(),
});

export const changeStandby = operation({
  ...onStandby,
  ...plainChange,
  id: "changeStandby",
  summary: "On a standby: suspends or resumes the following, or ends it for good",
  route: "POST /v1/standby/{action}",
  path: { action: actionSegment("suspend", "resume", "off") },
  run: ({ operations }, { action }) => operations.changeStandby({ kind: action }),
});

const rateLimit = v.nullable(v.pipe(natural, v.minValue(rateBytesMin), v.maxValue(rateBytesMax)));
const rateForm = `a whole number from ${rateBytesMin} to ${rateBytesMax}, or null for no limit`;

export const limitStandby = operation({
  ...onStandby,
  id: "limitStandby",
  summary: "On a standby: sets the maximum bytes in a second",
  route: "PUT /v1/standby/rate",
  rightKind: "admin",
  ownBody: { types: { "application/json": v.object({ bytes: rateLimit }) } },
  ignoresKey: true,
  async run({ operations }, _, { body }) {
    const json = parseRequestJson(body);
    if (!json.ok) return json;
    const bytes = (json.value as { readonly bytes?: unknown } | null)?.bytes;
    if (!v.is(rateLimit, bytes)) return invalidValue("bytes", bytes ?? "missing", rateForm);
    const known = objectValues({ bytes: v.unknown() }, json.value);
    if (!known.ok) return known;
    return operations.changeStandby({ kind: "rate", rateBytes: bytes });
  },
});

export const promoteStandby = operation({
  ...onStandby,
  ...plainChange,
  id: "promoteStandby",
  summary: "On a standby: makes it a cluster of its own",
  route: "POST /v1/standby/promote",
  query: {
    force: switchField("Promote even if the source still answers."),
    acceptMissing: switchField("Promote even if keyspaces are missing."),
    acceptLoss: switchField("Promote even if messages between shards may be lost or count twice."),
  },
  answer: plainKind("The new cluster.", promotedJson),
  run: ({ operations }, { force, acceptMissing, acceptLoss }) =>
    operations.promote(isSet(force), isSet(acceptMissing), isSet(acceptLoss)),
});

const otherPaths = (below: string, variables: string, advice: string): Declaration => ({
  below,
  metricLabel: below + variables,
  failure: { ok: false, code: "not_found", detail: `no such path; use ${below}${advice}` },
});

export const standbyDeclarations: readonly Declaration[] = [
  readLog,
  copyState,
  listFollowers,
  changeFollower,
  reportStandby,
  showStandby,
  changeStandby,
  limitStandby,
  promoteStandby,
  otherPaths("/v1/followers/", "{standby}/{action}", "NAME/ with suspend or resume"),
  otherPaths("/v1/standby/", "{action}", " with suspend, resume, rate, off or promote"),
];

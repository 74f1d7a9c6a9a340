/**
 * What programs of a release can notice in later versions, on purpose. The comparisons of versions allow these differences and no
 * others. The changelog tells users about each of them.
 */

import type { Release } from "../e2e/executable.ts";

export interface IntendedDifference {
  /** The last release with the old behaviour. */
  readonly release: Release;
  /** A call of the client library, a command line, or a type declaration. */
  readonly kind: "call" | "command" | "type";
  /**
   * For a type, a difference as `declarations.long.test.ts` prints it, or a pattern for several. For a call or a command, a pattern for `TEXT => ASPECT: OLDER => NEWER`, with the parts that
   * `npm run soak -- releases` prints.
   */
  readonly subject: string | RegExp;
  readonly reason: string;
}

/** Entries of one release that have one reason. */
const ofTypes = (
  release: Release,
  reason: string,
  subjects: readonly (string | RegExp)[],
): IntendedDifference[] => subjects.map((subject) => ({ release, kind: "type", subject, reason }));

/** In each case, the old type would break programs of a later release. */
const typeDifferences: readonly IntendedDifference[] = [
  ...ofTypes(
    "5eab9d2",
    "Later programs read these members. Only a value that a program makes by hand lacks them.",
    [
      /^client (?:Change|TypedChange|(?:Client|TypedStore)\.watch\(\)<>)\.(?:last|toJSON) is new and required$/,
      /^client (?:Client|TypedStore|TypedStore\(client\))\.list\(\)\.(?:prefixes|revision) is new and required$/,
      /^client KvError\.(?:key|leader|retryAfterSeconds|toJSON) is new and required$/,
      "client Entry.toJSON is new and required",
    ],
  ),
  ...ofTypes(
    "5eab9d2",
    "These arguments accept more. Only a program that reads their types notices it.",
    [
      "client ConnectOptions.token now includes () => string | Promise<string>",
      "client/better-auth SecondaryStorage.set(ttl) now includes null",
      "client Client.txn(view) is new and required",
      "client TypedStore.watch(options).key is new and required",
    ],
  ),
  ...ofTypes(
    "5eab9d2",
    "The constructor takes any object with the methods that it calls. A client still fits.",
    [
      /^client TypedStore\(client\)\.(?:\[dispose\]|campaign|close|leader|lease|lock|typed) is missing$/,
      /^client TypedStore\(client\)\.(?:get|txn)\(/,
    ],
  ),
  ...ofTypes(
    "5eab9d2",
    "The result is a union now, so that `type` or `succeeded` narrows it. It has the same values.",
    [
      /^client TypedStore\.watch\(\)<>\.(?:type|value) no longer includes /,
      /^samples conditional\.succeeded no longer includes (?:true|false)$/,
      /^samples conditional\.results\.\w+ is new and required$/,
      "client Transaction.commit()<> is now Committed<Then, Else, Conditional, E>",
      "client TransactionResult.results is now ResultsOf<N, E>",
    ],
  ),
  ...ofTypes(
    "5eab9d2",
    "Every new error code extends the union. The manual asks for a `default` branch.",
    [
      'client KvErrorCode now includes "already_applied" | "cross_shard" | "no_keyspace" | "refused"',
    ],
  ),
  ...ofTypes(
    "2b670db5",
    "Every new error code extends the union. The manual asks for a `default` branch.",
    ['client KvErrorCode now includes "already_applied" | "cross_shard" | "no_keyspace"'],
  ),
  ...ofTypes(
    "2b670db5",
    "Later programs read these members. Only a fake of the client, a service or a lab lacks them.",
    [
      /^client (?:Client|TypedStore)\.(?:list\(\)|keys\(\)|watch\(\)<>)\.revisions is new and required$/,
      /^client KvError\.(?:keys|parts|refusal|shard|succeeded) is new and required$/,
      /^service object<>\[\]\(self\)\.(?:addJob|alarms|delete|expire|send) is new and required$/,
      "service serve()<>.objects is new and required",
      /^testing Lab(?:\.shardOf|\.shards|Node\.shiftClock) is new and required$/,
    ],
  ),
  ...ofTypes("1cac0c90", "A story gets more than the `Lab` that it asks for.", [
    /^testing simulate\(story\)\(lab\)\.(?:shardOf|shards|skip) is new and required$/,
  ]),
  ...ofTypes(
    "2b670db5",
    "These arguments accept more. Only a program that reads their types notices it.",
    [
      /^client TypedStore\(client\)\.(?:count|keys|list|put|watch)\(\w+\) now includes (?:undefined|string)$/,
      /^client\/deno-kv fetcherOf\(kv\)\./,
      "client/deno-kv openKv<> is now unknown",
      /^client Transaction\.(?:do|otherwise)<><> now includes "addJob"$/,
    ],
  ),
  ...ofTypes(
    "2b670db5",
    "These generic types have another text. The samples and `service-types.test.ts` check their instances.",
    [
      /^(?:client|service) Stub is now Stub<M>$/,
      /^client Transaction\.(?:do|otherwise)\(operations\) is now OperationsOf<N, V>$/,
      /^client TransactionResult\.results(?: is now \{ readonly \[At in |<> now includes N extends KeyNames )/,
      /^samples conditional\.results\.[a-z]\w+\.op is now "addJob"$/,
      /^(?:client Client\.object|service Service\.get|testing Lab(?:Node)?\.get)\(kind\)\.methods is now M & /,
      /^service object\(\)\.methods is now CheckedMethods</,
    ],
  ),
  ...ofTypes(
    "2b670db5",
    "A correction: the result of a method is JSON, so a date has always arrived as a string.",
    [/^samples (?:local|fetched)\.read\(\)<>\.date is now string$/],
  ),
  ...ofTypes("2b670db5", "The lab shows the messages between nodes, and the protocol has grown.", [
    "testing PeerMessage now includes LeaseGrant | LeaseRequest | RelayMessage",
    'testing PeerMessage.phase now includes "waiting"',
    'testing PeerMessage.reason now includes "overQuota"',
  ]),
  ...ofTypes(
    "1cac0c90",
    "These members are optional, so that programs of 2b670db5 and 1cac0c90 both compile.",
    [
      /^client (?:Change|Listing|TypedChange)\.revisions is now optional$/,
      "client TypedStore(client).history is now optional",
      "service serve(options).id is now optional",
    ],
  ),
  ...ofTypes(
    "1cac0c90",
    "Only the library passes the third argument of the constructor, whose types are not exported.",
    [/^client Client\(local\)/],
  ),
];

/** An entry applies only to programs of its own release, because a later version may return to the behaviour of an earlier one. */
const programDifferences: readonly IntendedDifference[] = [
  {
    release: "2b670db5",
    kind: "call",
    subject: /\.(?:get|getMany|list|keys|count)\(.*[{,] revision: .* => result/,
    reason: "The option `revision` of a read selects old data. Programs of 1cac0c90 rely on that.",
  },
  {
    release: "2b670db5",
    kind: "call",
    subject: / => result: throws bad_request \{"status":null,"field":"oneInstant"\} => /,
    reason: "`oneInstant` is an option of `list` and `keys` now.",
  },
  {
    release: "2b670db5",
    kind: "call",
    subject:
      /\bnull\) => result: throws TypeError \{\} => | => result: throws TypeError \{\} => throws bad_request /,
    reason:
      "Wrong arguments no longer cause a `TypeError`: null counts as no options, and a wrong value is a `bad_request`.",
  },
  {
    release: "2b670db5",
    kind: "command",
    subject:
      / --(?:keys-only|reverse|count|admin|monitor|force|dry-run) false .*=> (?:exit code|output)/,
    reason: "`false` after a switch turns the switch off. It used to be ignored.",
  },
  {
    release: "1cac0c90",
    kind: "call",
    subject: / => (?:revision|group of a watcher): "shared" => "own"$/,
    reason:
      "Programs of 2b670db5 use revisions as tickets. `sharedRevisions` gives the behaviour of 1cac0c90.",
  },
  {
    release: "1cac0c90",
    kind: "call",
    subject: / => result(?:\.\d)?: throws bad_request \{"status":null,[^}]*\} => /,
    reason:
      "A call with unknown options or a surplus argument warns and continues, as in 2b670db5.",
  },
  {
    release: "1cac0c90",
    kind: "command",
    subject: /^KV_KEYSPACE='' .* => exit code: 2 => [01]$/,
    reason: "An empty variable counts as unset. Programs of 2b670db5 may have it by accident.",
  },
  {
    release: "1cac0c90",
    kind: "command",
    subject: / --[\w-]+ (?:true|false) .*=> exit code: 2 => [01]$/,
    reason:
      "`true` or `false` after a switch is its value if it cannot be an argument, as `true` was in 2b670db5.",
  },
  {
    release: "1cac0c90",
    kind: "command",
    subject: /kv import .*<<< "[[{].* => (?:exit code|output|stored data)/,
    reason: "JSON that only resembles a dump of another store is imported as in 2b670db5.",
  },
];

export const intendedDifferences: readonly IntendedDifference[] = [
  ...typeDifferences,
  ...programDifferences,
];

export const covers = ({ subject }: IntendedDifference, text: string): boolean =>
  typeof subject === "string" ? subject === text : subject.test(text);

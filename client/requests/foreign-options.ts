/** The options of Redis, BullMQ and Prisma that have another name here. Only messages use this table. */

/** By the foreign name in lower case: the option of this library, and how to use it. */
const ownOptions = new Map<string, readonly [name: string, usage?: string]>([
  ["nx", ["ifNoneMatch", '`ifNoneMatch: "*"`']],
  ["xx", ["ifMatch", '`ifMatch: "*"`']],
  ["ex", ["ttl", '`ttl` with a unit, such as "60s"']],
  ["px", ["ttl"]],
  ["expiration", ["ttl"]],
  ["keepttl", ["ttl", '`ttl: "keep"`']],
  ["exat", ["expiresAt", "`expiresAt` with a Date or with milliseconds"]],
  ["pxat", ["expiresAt"]],
  ["offset", ["after", "`after` with the last key of the page before"]],
  ["cursor", ["after", "`after` with the last key of the page before"]],
  ["count", ["limit"]],
  ["take", ["limit"]],
  ["skip", ["cursor", "`cursor` with the cursor of the page before"]],
  ["match", ["prefix", "`prefix`, without wildcards"]],
  ["jobid", ["id"]],
  ["attempts", ["retry"]],
  ["backoff", ["retry"]],
  ["pattern", ["cron"]],
  ["tz", ["timeZone"]],
  ["duration", ["per"]],
]);

/** The option to use in place of `foreignName`. Undefined unless it is among the `names` of a call. */
export function ownOptionFor(foreignName: string, names: readonly string[]): string | undefined {
  const [name = "", usage = `\`${name}\``] = ownOptions.get(foreignName.toLowerCase()) ?? [];
  return names.includes(name) ? usage : undefined;
}

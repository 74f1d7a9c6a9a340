/**
 * The declarations of domains: operations, and the commands that send them. The prompt, the commands of a shell, their help
 * and their completion read the commands (`repl/parse/usage.ts`).
 *
 * Most commands send one request, and stand inside the declaration of their operation. `ownCommand` declares the others.
 */

import type * as v from "valibot";
import type { CommandStore, ListedPage } from "../../store/command-store.ts";
import type { Failure, Result } from "../../store/failure.ts";
import type { CommandForm, Field, FieldSet, ValuesOf, WordProblem } from "../../store/field.ts";
import type { ReplyForms } from "../../store/format/reply-forms.ts";
import type { ListRowsOptions } from "../../store/options.ts";
import type { WatchOver } from "../../store/watching.ts";
import { methodOf, type HttpOperation, type PathPrefix } from "./operation.ts";
import { sendOperation } from "./sending.ts";

/** A first word such as `job`. Either it has actions, which are commands named `job …`, or one command has its name. */
export interface Family {
  readonly family: string;
  /** The line in `help` at the prompt, if it does not follow from the words or actions. */
  readonly usage?: string;
  readonly help: string;
  readonly example: string;
  /** The texts of `kv NAME --help`, where they differ. The help of a family with actions is followed by their names. */
  readonly inShell?: {
    readonly usage?: string;
    readonly help?: string;
    readonly example?: string;
    /** A paragraph before the flags. */
    readonly details?: string;
    /** The heading in `kv --help`, if it does not follow from `subject`. */
    readonly group?: "coordination" | "cluster";
  };
  /** The kind of data that the commands change. It selects the message for a failed write. */
  readonly subject: "key" | "session" | "cluster";
  /** The commands run in the current keyspace, though their subject is the cluster. */
  readonly isOfKeyspace?: boolean;
  /** The command that shows whether a write has happened. */
  readonly checkWith: string;
  /** The action if the line has none. */
  readonly defaultAction?: string;
  /** Replaces the usual error for a word after the last one. */
  readonly extraWord?: (command: CommandForm) => WordProblem;
  /** Replaces the error for an action that does not exist. */
  readonly wrongAction?: (action: string) => string;
}

/** Whether `--keyspace` and `use` concern the commands of the family. */
export const runsInKeyspace = ({ subject, isOfKeyspace }: Family): boolean =>
  subject !== "cluster" || isOfKeyspace === true;

/** A problem that concerns several words or flags. The message points to the field `at`, or to the end of the line. */
export interface CommandProblem {
  readonly at?: string;
  readonly problem: WordProblem;
}

interface CommandText<Set extends FieldSet> {
  /** Such as `job back`. */
  readonly name: string;
  /** Default: the help of the family. */
  readonly help?: string;
  /** Default: the example of the family. */
  readonly example?: string;
  /** The fields that are words, in their order. */
  readonly words?: readonly (keyof Set & string)[];
  /** The fields that are flags, with their help. The flag of `min_revision` is `--min-revision`. */
  readonly flags?: { readonly [Name in keyof Set]?: string };
  check?(values: ValuesOf<Set>): CommandProblem | null;
  /** Replaces the advice to check the outcome if the user interrupts a write. */
  readonly ifInterrupted?: string;
  /** In a shell, a program may follow `--`. This is the error for that at the prompt. */
  readonly withProgram?: WordProblem;
}

export interface DeclaredCommand<Set extends FieldSet = FieldSet> extends CommandText<Set> {
  readonly fields: Set;
  readonly isWrite: boolean;
  /** For a write: with these values, the command only shows something. */
  onlyShows?(values: ValuesOf<Set>): boolean;
  /** The command may take long. It calls `tell`, and in a shell Ctrl-C aborts its `signal`. */
  readonly hasProgress?: boolean;
  /** Aborting `signal` ends the wait. `tell` prints a line that is no part of the answer. */
  run?(
    store: CommandStore,
    values: ValuesOf<Set>,
    signal?: AbortSignal,
    tell?: (line: string) => void,
  ): Promise<ReplyForms | Failure>;
  /** In place of `run`: the command prints these rows, page by page. If it returns undefined, `run` is used. */
  listing?(values: ValuesOf<Set>): PagedListOptions | undefined;
  /**
   * In place of `run`: the command prints lines until `signal` aborts. The lines of a batch are printed together. If the command has
   * `run` too, its lines end by themselves, and only a shell prints them.
   */
  follow?(
    store: CommandStore,
    values: ValuesOf<Set>,
    signal: AbortSignal,
  ): Promise<Result<{ readonly batches: AsyncIterable<readonly (StreamLine | WatchOver)[]> }>>;
}

export interface PagedListOptions extends ListRowsOptions {
  /** Reads all pages at the revision of the first one. Fails if the listing spans shards. */
  readonly oneInstant?: boolean;
  /** Reads each shard at its revision of the first page, unless the history is off. */
  readonly instantOfEachShard?: boolean;
  /** The revision at which each shard is read. */
  readonly revisions?: readonly number[];
  /** Default: `store.list`. */
  readonly readPage?: (
    store: CommandStore,
    options: ListRowsOptions,
  ) => Promise<ListedPage | Failure>;
}

/** An event of a stream. Without `text` it only shows progress, and only a shell prints it, as JSON. */
export interface StreamLine {
  readonly type: "line";
  readonly text: string | null;
  /** If set, `text` shows these bytes, and is no whole line. A shell command writes them unchanged into a pipe. */
  readonly bytes?: Uint8Array;
  /** A note that follows the data. A shell command writes it to standard error. */
  readonly remark?: string;
  /** Set if the earlier lines no longer count. A pipe of text cannot take them back, so a shell command ends with this failure. */
  readonly voidsEarlier?: Failure | undefined;
  readonly json: object;
}

export const ownCommand = <Set extends FieldSet>(
  command: DeclaredCommand<Set>,
): DeclaredCommand<Set> => command;

/** The command that sends an operation. Its words are the fields of the path, unless `words` names others. */
interface SendingCommand<
  Set extends FieldSet,
  More extends FieldSet,
  Answer extends Field,
> extends CommandText<Set & More> {
  /** Fields that only the command has, or that it reads in another way. `idempotencyKey` becomes the header. */
  readonly fields?: More;
  /** Fields of the request that follow from the fields that only the command has. */
  derived?(values: ValuesOf<Set & More>): Partial<ValuesOf<Set>>;
  reply(answer: v.InferOutput<Answer>, values: ValuesOf<Set & More>): ReplyForms;
}

/** No fields. */
// oxlint-disable-next-line typescript/no-generated-empty-object-type
type None = Record<never, never>;

export function operation<
  Path extends FieldSet = None,
  Query extends FieldSet = None,
  Body extends FieldSet = None,
  Answer extends Field = Field,
  More extends FieldSet = None,
>(
  declared: HttpOperation<Path, Query, Body, Answer> & {
    readonly command?: SendingCommand<NoInfer<Path & Query & Body>, More, NoInfer<Answer>>;
  },
): HttpOperation<Path, Query, Body, Answer> {
  return declared;
}

function commandOf(
  sent: HttpOperation,
  command: SendingCommand<FieldSet, None, Field>,
): DeclaredCommand {
  const { path = {}, query, body } = sent;
  return {
    words: Object.keys(path),
    ...command,
    fields: { ...path, ...query, ...body?.fields, ...command.fields },
    isWrite: methodOf(sent) !== "GET",
    async run(store, values, signal) {
      const idempotencyKey = values["idempotencyKey"] as string | undefined;
      const all = { ...values, ...command.derived?.(values) };
      const result = await sendOperation(store, sent, all, { signal, idempotencyKey });
      return result.ok ? command.reply(result.answer, values) : result;
    },
  };
}

/** The help lists commands, and `Allow` lists methods, in the order in which a domain declares them. */
export type Declaration = HttpOperation | DeclaredCommand | Family | PathPrefix;

export function sortedDeclarations(declarations: readonly Declaration[]) {
  const commands = declarations.flatMap((each): DeclaredCommand[] => {
    if ("name" in each) return [each];
    const { command } = each as { readonly command?: SendingCommand<FieldSet, None, Field> };
    return "route" in each && command !== undefined ? [commandOf(each, command)] : [];
  });
  return {
    operations: declarations.filter((each) => "route" in each),
    prefixes: declarations.filter((each) => "below" in each),
    families: declarations.filter((each) => "family" in each),
    commands,
  };
}

/** The last line and the exit code of a process that cannot continue. */

import { dirname } from "node:path";
import { isError } from "../../client/wire/realms.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import { CommitLost } from "../../server/replica/loop/lost-commit-error.ts";
import { ExcludedFeatures } from "../../server/replica/members/features.ts";
import { NewerEntry } from "../../server/state/features/newer-entry.ts";
import { UsageError, exitCodes, StartError, type ExitCode } from "./exit.ts";
import { DiskError, isFullDisk } from "../../storage/disk/disk.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { withoutTokens } from "../../server/store/failure.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { StateMoved } from "../../storage/state/state-files.ts";
import { LogDamaged } from "../../storage/log/damage.ts";
import { SqliteMissing } from "../../storage/sqlite/open.ts";
import { SqliteError } from "../../storage/sqlite/port.ts";
import { type LogFormat, printMessage } from "./log.ts";
import { OutputError } from "./output.ts";
import { whyNotWritable } from "./permission.ts";
import { isNoRoom, lacksInodes } from "../../storage/disk/no-room.ts";
import { withoutArchiveKeys } from "./private-file.ts";

/**
 * Returns one line for an error that the user can correct. Only a bug of kv prints a stack. Control
 * characters are escaped, and tokens are left out, because the message may contain words of the command line.
 */
export function fatalMessage(error: unknown): { line: string; code: ExitCode } {
  if (error instanceof UsageError || error instanceof StartError) {
    const code = error instanceof UsageError ? exitCodes.usage : error.exitCode;
    return { line: `kv: ${renderLine(withoutArchiveKeys(withoutTokens(error.message)))}`, code };
  }
  if (error instanceof SqliteMissing) {
    return { line: `kv: ${error.message}`, code: exitCodes.refused };
  }
  if (error instanceof OutputError) {
    return { line: `kv: ${error.message}`, code: exitCodes.unreachable };
  }
  if (isFull(error)) {
    const advice = inodeAdvice(error) ?? "free some space and try again";
    const line = `kv: the disk is full: ${oneLine(error.message)}; ${advice}`;
    return { line, code: exitCodes.refused };
  }
  if (error instanceof StateMoved) {
    const advice =
      "start the node again, and do not open its files with other programs while it runs";
    return { line: `kv: ${oneLine(error.message)}; ${advice}`, code: exitCodes.refused };
  }
  const trouble = diskErrorIn(error);
  if (trouble) {
    const { path, what } = trouble;
    // Unlike `isFull`, this includes operations that must end the process, such as a rename.
    const lacksRoom = isNoRoom(trouble) && !isDiskFailure(error);
    const reason = lacksRoom
      ? (inodeAdvice(trouble) ?? "free some space and start it again")
      : fileErrorAdvice(error);
    const said =
      reason === null
        ? `the disk failed, so kv stops: ${path}: ${what}`
        : `${path} cannot be used (${what}), so kv stops; ${reason}`;
    return { line: `kv: ${oneLine(said)}`, code: exitCodes.refused };
  }
  if (error instanceof LogDamaged || error instanceof StateDamaged) {
    const line = `kv: ${oneLine(error.message)}; the node stops, so that it does not serve wrong data`;
    return { line, code: exitCodes.damaged };
  }
  if (error instanceof CommitLost) {
    const advice =
      "the node stops and keeps its files, which may have the only copy; read them with `kv recover` " +
      "on a copy of the directory, and keep that copy; then move identity and group-0 out of the directory, " +
      "and start the node; if the entries belong to a keyspace, move only its directory group-G";
    return { line: `kv: ${error.message}; ${advice}`, code: exitCodes.damaged };
  }
  if (error instanceof ExcludedFeatures) {
    const line =
      `kv: --features-of (KV_FEATURES_OF) excludes features that are already in force: ${error.features.join(", ")}; ` +
      "the data is unharmed, so start the node without that setting";
    return { line, code: exitCodes.outdated };
  }
  if (error instanceof NewerEntry) {
    const line = `kv: ${error.message}; start it with the version that the other nodes run`;
    return { line, code: exitCodes.outdated };
  }
  const stack = isError(error) ? (error.stack ?? error.message) : String(error);
  return { line: `kv: this is a bug, please report it: ${stack}`, code: exitCodes.refused };
}

/** The cause and the remedy of a failed file operation. Null if the disk may have failed. */
export function fileErrorAdvice(error: unknown): string | null {
  if (error instanceof SqliteError && error.isOfStatement) {
    return "SQLite has rejected a statement; if `kv check` finds no damage, please report this with the output of `kv --version`";
  }
  const trouble = diskErrorIn(error);
  return trouble && (whyNotWritable(trouble.path, trouble.code) ?? inodeAdvice(trouble));
}

/** Null unless a lack of inodes explains the error. */
function inodeAdvice({
  path,
  code,
}: {
  readonly path: string;
  readonly code: string;
}): string | null {
  if (!/^(?:ENOSPC|SQLITE_CANTOPEN)/.test(code)) return null;
  const directory = dirname(path);
  try {
    const space = new NodeDisk().space(directory);
    const { inodes } = space;
    if (inodes === undefined || !lacksInodes(space)) return null;
    return `its disk has too few free inodes (${inodes.free} of ${inodes.total}); delete other files there`;
  } catch {
    // The directory may not exist yet.
    return directory === path ? null : inodeAdvice({ path: directory, code });
  }
}

/** Prints why the process ends, and returns its exit code. */
export function reportFatal(error: unknown, format: LogFormat): ExitCode {
  const { line, code } = fatalMessage(error);
  printMessage({ line, level: "error", format });
  return code;
}

/** A write has found no room. A failed sync is another error. */
export const isFull = (error: unknown): error is DiskError | SqliteError =>
  (error instanceof SqliteError && error.isFull) || isFullDisk(error);

/** The disk itself has failed. A lack of space, descriptors or rights is another error. */
export function isDiskFailure(error: unknown): boolean {
  const { code = "", what = "" } = diskErrorIn(error) ?? {};
  return (
    /^(?:EIO|SQLITE_IOERR)/.test(code) ||
    (isNoRoom({ code }) && /^(?:fsync|fdatasync|fcntl):/.test(what))
  );
}

/** The failed file operation; null if the error does not come from the disk. */
export function diskErrorIn(
  error: unknown,
): { readonly path: string; readonly what: string; readonly code: string } | null {
  if (error instanceof DiskError) {
    const { path, operation, code } = error;
    return { path, what: `${operation}: ${code}`, code };
  }
  if (error instanceof SqliteError)
    return { path: error.path, what: error.detail, code: error.code };
  // Some files of the database are accessed without SQLite, and throw errors of the system.
  if (!isError(error)) return null;
  const { code: given, syscall, path } = error as NodeJS.ErrnoException;
  // `rmSync` reports a directory in the place of a file as ERR_FS_EISDIR.
  const code = isNoRoom(error) && given !== "ENOSPC" ? "EDQUOT" : given?.replace(/^ERR_FS_/, "");
  if (code === undefined || syscall === undefined || !/^E[A-Z]+$/.test(code)) return null;
  return { path: path ?? "a file", what: `${syscall}: ${code}`, code };
}

const oneLine = (text: string): string => renderLine(text.replaceAll(/\s+/g, " "));

/**
 * The nodes that run in this process, for programs that are reloaded. `bun --hot` evaluates all modules again, also
 * those of kv, and keeps the process with its ports and file locks. So the list is a global, and a node of an earlier
 * evaluation is stopped before its successor starts. That also ends its methods, alarms, workers and watches.
 *
 * Vite evaluates only the modules of the program again. So a single node also replaces a single node of its own evaluation.
 */

export interface OwnNode {
  /** An absolute path. */
  readonly directory: string;
  /** The address for peers, or the HTTP address of a single node. Null if the node opens no port. */
  readonly address: string | null;
  readonly isSingle: boolean;
  /** Also waits for a start that is in progress. */
  readonly stop: () => Promise<void>;
}

/** Tells this evaluation of the module from others. */
const evaluation = {};

const listKey = Symbol.for("kv.ownNodes");
const holder = globalThis as { [listKey]?: Map<OwnNode, object> };
const ownNodes = (): Map<OwnNode, object> => (holder[listKey] ??= new Map());

/** A reload looks like a second module, so only the first replacement gets a warning. */
let warnedDirectory: string | null = null;

/** Adds the node to the list. Resolves when the nodes that it replaces have stopped. */
export async function replaceEarlier(node: OwnNode, warn: (text: string) => void): Promise<void> {
  const earlier = [...ownNodes()].filter(([{ directory, address, isSingle }, its]) =>
    its === evaluation
      ? directory === node.directory && isSingle && node.isSingle
      : directory === node.directory || (address !== null && address === node.address),
  );
  ownNodes().set(node, evaluation);
  if (earlier.some(([, its]) => its === evaluation) && warnedDirectory !== node.directory) {
    warnedDirectory = node.directory;
    warn(
      `this node replaces the single node in ${node.directory}, whose workers, watches and calls end; ` +
        "unless a module was reloaded, start the node once, and share it",
    );
  }
  // The stop of a node fails if its directory was deleted. If it keeps a lock or a port, the start reports that.
  await Promise.allSettled(earlier.map(([each]) => each.stop()));
}

export const forgetNode = (node: OwnNode): void => void ownNodes().delete(node);

/** Whether another node of this process has the directory of `node`. */
export const sharesDirectory = (node: OwnNode): boolean =>
  [...ownNodes().keys()].some((each) => each !== node && each.directory === node.directory);

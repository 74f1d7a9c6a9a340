/**
 * The tokens of one queue in their order: a B+ tree whose inner nodes count the tokens below each child. So the first jobs of
 * a lane, and the number of jobs between two tokens, cost a few reads however long the queue is.
 *
 * A node is the hidden row `\0order/QUEUE\0NUMBER`, and the root has the number 0. A row for each token would cost each job
 * four more changes. Here the jobs of an entry share a few leaves, which `save` writes once. The value is lines of text:
 *
 *     KIND NEXT            `leaf` or `inner`. In the root, NEXT is the number of the next new node
 *     TOKEN                in a leaf
 *     BOUND NUMBER COUNT   in an inner node. The child has the tokens from BOUND on. The first bound is ignored
 *
 * Only an empty node is removed. So the worst case is one row for each job.
 *
 * An index of SQLite could not count, and would need its own snapshots, checks and prefetches. The cost of the tree: an entry
 * with one job rewrites a few kilobytes.
 */

import { assert, must } from "../../../base/assert.ts";
import type { Index } from "../../../raft/entry.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";

export const orderPrefix = "\0order/";

/** The tokens from `start` to before `end`. */
export interface TokenRange {
  readonly start: string;
  readonly end: string;
}

interface OrderNode {
  /** A leaf has the tokens of jobs here. An inner node has the lower bound of the tokens below each child. */
  tokens: string[];
  /** Null in a leaf. */
  children: number[] | null;
  counts: number[];
  next: number;
}

/** A node with more tokens or children is divided. */
const widthMax = 64;
const rootNumber = 0;

export const orderKeyOf = (queue: string, number = rootNumber): string =>
  `${orderPrefix}${queue}\0${number.toString(16).padStart(12, "0")}`;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The nodes that this process has read or written, by their bytes. They do not change. */
const known = new WeakMap<Uint8Array, OrderNode>();

function nodeIn(bytes: Uint8Array): OrderNode {
  let node = known.get(bytes);
  if (node !== undefined) return node;
  const [head = "", ...lines] = decoder.decode(bytes).split("\n");
  const [kind, next] = head.split(" ");
  node = { tokens: lines, children: null, counts: [], next: Number(next) };
  if (kind === "inner") {
    const fields = lines.map((line) => line.split(" "));
    node.tokens = fields.map(([bound = ""]) => bound);
    node.children = fields.map(([, child]) => Number(child));
    node.counts = fields.map(([, , count]) => Number(count));
  }
  known.set(bytes, node);
  return node;
}

function bytesOf(node: OrderNode): Uint8Array {
  const { tokens, children, counts, next } = node;
  const lines = children?.map((child, at) => `${tokens[at]} ${child} ${counts[at]}`) ?? tokens;
  const bytes = encoder.encode(`${children ? "inner" : "leaf"} ${next}\n${lines.join("\n")}`);
  known.set(bytes, node);
  return bytes;
}

/** The first position from `from` on whose token is not before `token`. */
function placeIn(
  tokens: readonly string[],
  token: string,
  from: number,
  to = tokens.length,
): number {
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((tokens[middle] as string) < token) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** Most tokens come last. `splice` takes several times as long as this loop. */
function insertInto(tokens: string[], token: string): void {
  let at = tokens.push(token) - 1;
  if (at === 0 || (tokens[at - 1] as string) < token) return;
  for (const place = placeIn(tokens, token, 0, at); at > place; at--)
    tokens[at] = tokens[at - 1] as string;
  tokens[at] = token;
}

/** The position of the child that would have the token. */
function childFor({ tokens }: OrderNode, token: string): number {
  const at = placeIn(tokens, token, 1);
  return tokens[at] === token ? at : at - 1;
}

const countOf = ({ tokens, children, counts }: OrderNode): number =>
  children === null ? tokens.length : counts.reduce((sum, count) => sum + count, 0);

/** The order of a queue during one entry or one query. */
export class JobOrder {
  readonly #rows: RowReader;
  readonly #queue: string;
  readonly #read = new Map<number, OrderNode>();
  /** Copies that this entry may change. A node without tokens is removed. */
  readonly #changed = new Map<number, OrderNode>();

  constructor(rows: RowReader, queue: string) {
    this.#rows = rows;
    this.#queue = queue;
  }

  get isEmpty(): boolean {
    return this.#node(rootNumber).tokens.length === 0;
  }

  #node(number: number): OrderNode {
    let node = this.#changed.get(number) ?? this.#read.get(number);
    if (node !== undefined) return node;
    const row = this.#rows.get(orderKeyOf(this.#queue, number));
    const isEmpty = row === null && number === rootNumber;
    node = isEmpty
      ? { tokens: [], children: null, counts: [], next: 1 }
      : nodeIn(must(row, "each child in the order of a queue has a row").value);
    this.#read.set(number, node);
    return node;
  }

  // ------------------------------------------------------------------ reading

  /** At most `count` tokens, the first one first. */
  first(range: TokenRange, count: number): string[] {
    const found: string[] = [];
    const visit = (node: OrderNode): void => {
      const { tokens, children } = node;
      let at = children === null ? placeIn(tokens, range.start, 0) : childFor(node, range.start);
      for (; at < tokens.length && found.length < count; at++) {
        const token = tokens[at] as string;
        if (token >= range.end && (children === null || at > 0)) return;
        if (children === null) found.push(token);
        else visit(this.#node(children[at] as number));
      }
    };
    visit(this.#node(rootNumber));
    return found;
  }

  /** Null if the range has no token. */
  last(range: TokenRange, node = this.#node(rootNumber)): string | null {
    const { tokens, children } = node;
    if (children === null) {
      const token = tokens[placeIn(tokens, range.end, 0) - 1];
      return token !== undefined && token >= range.start ? token : null;
    }
    for (let at = childFor(node, range.end); at >= 0; at--) {
      const token = this.last(range, this.#node(children[at] as number));
      if (token !== null || (tokens[at] as string) <= range.start) return token;
    }
    return null;
  }

  count({ start, end }: TokenRange): number {
    return Math.max(0, this.#countBefore(end) - this.#countBefore(start));
  }

  #countBefore(token: string): number {
    let [node, count] = [this.#node(rootNumber), 0];
    while (node.children !== null) {
      const at = childFor(node, token);
      for (let before = 0; before < at; before++) count += node.counts[before] as number;
      node = this.#node(node.children[at] as number);
    }
    return count + placeIn(node.tokens, token, 0);
  }

  /** Asks for the nodes with the first `count` tokens of a range, and passes over those that are missing. */
  protected readAhead(range: TokenRange, count: number, number = rootNumber): void {
    const row = this.#rows.get(orderKeyOf(this.#queue, number));
    const node = row && nodeIn(row.value);
    if (!node?.children) return;
    const { tokens, children, counts } = node;
    const first = childFor(node, range.start);
    // All tokens of the first child may be before the range, so they do not count.
    this.readAhead(range, count, children[first]);
    for (let at = first + 1; count > 0 && (tokens[at] ?? range.end) < range.end; at++) {
      this.readAhead(range, count, children[at]);
      count -= counts[at] as number;
    }
  }

  // ------------------------------------------------------------------ changes

  #own(number: number): OrderNode {
    let node = this.#changed.get(number);
    if (node !== undefined) return node;
    const { tokens, children, counts, next } = this.#node(number);
    node = {
      tokens: tokens.slice(),
      children: children?.slice() ?? null,
      counts: counts.slice(),
      next,
    };
    this.#changed.set(number, node);
    return node;
  }

  #newNode(node: OrderNode): number {
    const number = this.#own(rootNumber).next++;
    this.#changed.set(number, node);
    return number;
  }

  /** The order must lack the token. */
  add(token: string): void {
    const root = this.#own(rootNumber);
    this.#insert(root, token);
    if (root.tokens.length <= widthMax) return;
    const child = { ...root, next: 0 };
    root.children = [this.#newNode(child)];
    root.tokens = [child.tokens[0] as string];
    root.counts = [countOf(child)];
    this.#divide(root, 0, child);
  }

  #insert(node: OrderNode, token: string): void {
    const { tokens, children, counts } = node;
    if (children === null) return insertInto(tokens, token);
    const at = childFor(node, token);
    const child = this.#own(children[at] as number);
    (counts[at] as number)++;
    this.#insert(child, token);
    if (child.tokens.length > widthMax) this.#divide(node, at, child);
  }

  #divide(parent: OrderNode, at: number, left: OrderNode): void {
    const half = widthMax / 2;
    const right = {
      tokens: left.tokens.splice(half),
      children: left.children?.splice(half) ?? null,
      counts: left.counts.splice(half),
      next: 0,
    };
    parent.tokens.splice(at + 1, 0, right.tokens[0] as string);
    parent.children?.splice(at + 1, 0, this.#newNode(right));
    parent.counts.splice(at, 1, countOf(left), countOf(right));
  }

  /** The order must have the token. */
  delete(token: string): void {
    const root = this.#own(rootNumber);
    this.#remove(root, token);
    while (root.children?.length === 1) {
      const child = this.#own(root.children[0] as number);
      [root.tokens, root.children, root.counts] = [child.tokens, child.children, child.counts];
      child.tokens = [];
    }
  }

  #remove(node: OrderNode, token: string): void {
    const { tokens, children, counts } = node;
    if (children === null) {
      const at = tokens[0] === token ? 0 : placeIn(tokens, token, 0);
      assert(tokens[at] === token, "the order of a queue has each of its jobs");
      for (let to = at + 1; to < tokens.length; to++) tokens[to - 1] = tokens[to] as string;
      return void tokens.pop();
    }
    const at = childFor(node, token);
    this.#remove(this.#own(children[at] as number), token);
    if (--(counts[at] as number) > 0) return;
    for (const list of [tokens, children, counts]) list.splice(at, 1);
  }

  /** Writes the changed nodes. The order cannot be changed afterwards. */
  save(rows: Rows, revision: Index): void {
    for (const [number, node] of this.#changed) {
      const key = orderKeyOf(this.#queue, number);
      if (node.tokens.length === 0) rows.remove(key);
      else rows.put({ key, value: bytesOf(node), contentType: null }, revision);
    }
  }
}

/**
 * The order in a rehearsal (`server/state/keys/rehearsal.ts`). A node that is not fetched yet ends only its own search. So one
 * run finds the next node of every search.
 */
export class RehearsedOrder extends JobOrder {
  /** A listing reads page after page, so a search reads ahead by twice this number. */
  #listed = 0;

  override first(range: TokenRange, count: number): string[] {
    const tokens = orElse(() => super.first(range, count), null);
    if (tokens === null) this.readAhead(range, count + 2 * this.#listed);
    else if (count > 1) this.#listed += tokens.length;
    return tokens ?? [];
  }

  override last(range: TokenRange, node?: OrderNode): string | null {
    return orElse(() => super.last(range, node), null);
  }

  override add(token: string): void {
    orElse(() => super.add(token), undefined);
  }

  override delete(token: string): void {
    orElse(() => super.delete(token), undefined);
  }
}

function orElse<T>(search: () => T, otherwise: T): T {
  try {
    return search();
  } catch {
    return otherwise;
  }
}

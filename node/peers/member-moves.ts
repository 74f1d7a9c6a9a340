/** Updates the member list after a member has moved to another address, and warns of differences. */

import { formatAddress, parseAddress } from "../../server/socket/address.ts";
import { haveSameAddresses } from "../../server/replica/members/moves.ts";
import type { Roster } from "../../server/replica/members/roster.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { RepeatedWarnings } from "../../server/replica/peers/repeated-warnings.ts";
import { memberOf, type Configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { NodeConfig } from "../config/node-config.ts";
import type { NodeContext } from "../running/node-context.ts";

/** The time before the first update of the list. It doubles after each attempt, up to the maximum. */
const lookMsMin = 1_000;
const lookMsMax = 60_000;

export interface MemberMovesOptions extends NodeContext {
  readonly warnings: RepeatedWarnings;
  readonly replica: () => Replica | null;
  readonly roster: () => Roster | null;
  /** The address of the connection to a member; null if it is not connected. */
  readonly reachedAt: (id: NodeId) => string | null;
}

export class MemberMoves {
  readonly #options: MemberMovesOptions;
  #isLooking = false;
  #lookMs = lookMsMin;

  constructor(options: MemberMovesOptions) {
    this.#options = options;
  }

  /** Warns if `--cluster` and the member list have different addresses. */
  compare(list: Configuration): void {
    for (const text of differences(this.#options.config, list)) this.#options.log.warn(text);
  }

  /** Call it after a member has connected and named its address. */
  heard(id: NodeId): void {
    this.#lookMs = lookMsMin;
    const { config, roster, warnings } = this.#options;
    const place = roster()?.moves.addressesOf(id);
    const listed = roster()?.configurations.current;
    const member = listed && memberOf(listed, id);
    if (!place || !member || haveSameAddresses(place, member)) return;
    const given = config.isPlanGiven && config.plan.find((planned) => planned.id === id);
    // If the address is the one in `--cluster`, `compare` has already warned of the difference.
    if (given && haveSameAddresses(place, given)) return;
    warnings.warn(
      `node ${id} has the address ${place.raft}/${place.http}, but the member list has ` +
        `${member.raft}/${member.http}; the list changes when the leader reaches the new address`,
    );
  }

  /** Starts to update the list for all moved members, one after the other. */
  follow(): void {
    const isMoved = (this.#options.roster()?.moves.moved.length ?? 0) > 0;
    if (this.#isLooking || !isMoved) return;
    this.#isLooking = true;
    this.#options.clock.after(this.#lookMs, () => this.#look());
    this.#lookMs = Math.min(lookMsMax, 2 * this.#lookMs);
  }

  #look(): void {
    const { log, replica, reachedAt, roster, warnings } = this.#options;
    const again = (): void => {
      this.#isLooking = false;
      this.follow();
    };
    const [asked, known] = [replica(), roster()];
    const change = known?.moves.next(asked?.leadership.leaderId ?? null, reachedAt) ?? null;
    if (!asked || !known || !change) {
      again();
      return;
    }
    const { id, raft, http } = change;
    const { revision } = known.configurations.current;
    asked.changeCluster({ kind: "change", change, revision }, (answer) => {
      if (answer.ok) log.info(`the member list now has ${raft}/${http} for node ${id}`);
      else if (answer.code === "conflict") {
        warnings.warn(`the member list cannot be updated for node ${id}: ${answer.detail}`);
      }
      again();
    });
  }
}

function differences(config: NodeConfig, { members }: Configuration): string[] {
  const { isPlanGiven, nodeId, plan, raftListen } = config;
  if (!isPlanGiven) {
    const own = members.find(({ id }) => id === nodeId)?.raft;
    if (own === undefined || parseAddress(own)?.port === raftListen.port) return [];
    return [
      `this node listens for other nodes at ${formatAddress(raftListen)}, but the member list has ${own}; ` +
        `if the node has moved, start it with --cluster and its new address`,
    ];
  }
  const others = members.filter((member) => {
    const given = plan.find(({ id }) => id === member.id);
    return given && !haveSameAddresses(given, member);
  });
  if (others.length === 0) return [];
  const listed = others.map(({ id, raft, http }) => `${id}=${raft}/${http}`).join(",");
  return [
    `the member list and --cluster differ; the list has ${listed}; the node tries both, and the list ` +
      `changes if a member has moved`,
  ];
}

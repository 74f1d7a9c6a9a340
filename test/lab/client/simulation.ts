/**
 * Runs the real client library against simulated nodes, and compares what it returns with a model.
 *
 *   programs ─► client library ─► `node:net`, `fetch` ─► connections ─► HTTP server ─► nodes
 *      │                          transports.ts          connections.ts      site.ts      │
 *      └───────────── compare with the entries that the cluster has committed ◄───────────┘
 *
 *   1. A seed draws the number of nodes, a few programs and a few kinds of faults.
 *   2. The programs run while the faults strike (`faults.ts`). They abort calls at any step, and change their arguments
 *      after each call. Each program checks its own promises.
 *   3. The faults end. Every program has to return, and closed clients must leave no connection open.
 *
 * At all times, a call fails only for a reason, and a wait goes on in time (`scene.ts`). No rejection is unhandled.
 *
 * Programs use keys, waits, locks, mirrors, watches, workers, series and objects. Nodes freeze, die and are isolated,
 * connections stall or die silently, and a new cluster takes the addresses of the old one. The promises are:
 *
 *   - Values are stored as they were at the call, at most once. Calls on one key keep their order.
 *   - No job is lost, and only a fault uses up a try that no handler has seen.
 *   - A mirror equals one cluster at its revision. A watch yields each change once, or ends with `compacted`.
 *   - A lock has one holder, and a call fails only because of a fault.
 *   - Every wait goes on within 5 s after a new leader stands, and within 20 s after its connection has died.
 *
 * The aims `queue-…` check the ids, schedules, rate limit and commits of jobs against a model (`programs/queues`). There, all
 * nodes also fail at once, and workers die or stall for longer than their leases. The aims `turn-…` also lose responses. They check
 * the order, the limit on running jobs, the overlap of schedules, and that no job fails unrun while its worker lives.
 * The aims `held-…` check the same for requests that wait at a node for their job.
 * The aims `group-…` check the order and the limits of groups, and the aims `step-…` check steps, signals and children.
 * The aims `job-…` have outages that outlast a call, and handlers that wait for other jobs or kill their process.
 * After each of these aims, every job that must leave a record has exactly one.
 * The aim `migration` begins with a backlog of jobs that are keys, and then restarts all nodes under a hold to the last release.
 * The slices that migrate the jobs are small, and nodes die between them. One of the aims from `queue-…` to `step-…` runs
 * meanwhile, and the hold ends at a random time.
 *
 * TLS, tokens, nodes of older versions and the connection pool of `fetch` are not simulated. The simulator runs on Bun. On
 * another runtime a seed is another run, because promises of streams settle in another order.
 */

// Has to be the first import.
import type { AnyKind } from "../../../client/objects/kind.ts";
import { afterPromises, simulateRuntime } from "./surroundings.ts";
import type { SimProcess } from "../../../lab/process/process.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { SimTime } from "../../../lab/world/time.ts";
import { claim, Coverage, Trace } from "../../../lab/world/trace.ts";
import { baseline } from "../../../server/state/features/known-features.ts";
import { migrationKey, sliceLimits } from "../../../server/domains/jobs/state/job-migration.ts";
import { clientAims, migratingAims, type ClientAim } from "./aims.ts";
import { SimConnections } from "./connections.ts";
import { ClientFaults, clientFaults, nodeFaults, type ClientFault } from "./faults.ts";
import { keyCalls } from "./programs/keys.ts";
import { lockHolders } from "./programs/locks.ts";
import { mirrorReader } from "./programs/mirrors.ts";
import { objectCallers, tagList } from "./programs/objects.ts";
import { jobBacklog } from "./programs/queues/backlog.ts";
import { jobEndings } from "./programs/queues/endings.ts";
import { jobFamilies } from "./programs/queues/families.ts";
import { jobGate } from "./programs/queues/gate.ts";
import { jobGroups } from "./programs/queues/groups.ts";
import { jobIds } from "./programs/queues/ids.ts";
import { jobKillers } from "./programs/queues/killers.ts";
import { jobHandovers, jobOrder } from "./programs/queues/order.ts";
import { checkRecapsOfRun } from "./programs/queues/recaps.ts";
import { jobSchedules } from "./programs/queues/schedules.ts";
import { jobSteps } from "./programs/queues/steps.ts";
import { jobTurns } from "./programs/queues/job-turns.ts";
import { seriesCounters } from "./programs/series.ts";
import { waitingGets } from "./programs/waits.ts";
import { watchFollower } from "./programs/watches.ts";
import { jobWorkers } from "./programs/workers.ts";
import { ClientScene, type Program } from "./scene.ts";
import { Site } from "./site.ts";
import { partMigrationKey } from "../../../server/domains/jobs/state/part-migration.ts";

const programs: Readonly<Record<string, Program>> = {
  ...{ keys: keyCalls, waits: waitingGets, locks: lockHolders, mirrors: mirrorReader },
  ...{
    watches: watchFollower,
    workers: jobWorkers,
    series: seriesCounters,
    objects: objectCallers,
  },
};

/** Only aims run these programs, because their model does not follow a cluster that is replaced. */
const aimedPrograms: Readonly<Record<string, Program>> = {
  "job-ids": jobIds,
  "job-schedules": jobSchedules,
  "job-gate": jobGate,
  "job-order": jobOrder,
  "job-handovers": jobHandovers,
  "job-turns": jobTurns,
  "job-groups": jobGroups,
  "job-steps": jobSteps,
  "job-endings": jobEndings,
  "job-families": jobFamilies,
  "job-killers": jobKillers,
  "job-backlog": jobBacklog,
};

/** New faults begin for this time. */
const faultsMs = 20_000;
/** The programs have this time to return. */
const endingMs = 120_000;
/** Even half of this time exceeds the timeout of a call. */
const longOutageMeanMs = 30_000;
const checkEveryMs = 50;

interface Plan {
  readonly nodeCount: number;
  readonly programs: readonly string[];
  readonly faults: readonly ClientFault[];
  /** Missing in a plain run. */
  readonly aim?: ClientAim;
}

export interface ClientRun {
  readonly seed: number;
  readonly plan: Plan;
  /** Null if every check has held. */
  readonly failure: { readonly error: unknown } | null;
  readonly simulatedMs: number;
  readonly coverage: Coverage;
  /** Calls, requests and faults. Equal seeds have equal traces. */
  readonly trace: Trace;
}

/** A run has few kinds of faults, because one fault would excuse what another one reveals. */
function drawPlan(random: SeededRandom): Plan {
  const some = <T>(from: readonly T[], counts: readonly number[]): T[] => [
    ...new Set(Array.from({ length: random.pick(counts) }, () => random.pick(from))),
  ];
  return {
    nodeCount: random.pick([1, 3, 3, 3, 3, 3, 3, 5]),
    programs: some(Object.keys(programs), [2, 3, 4]),
    faults: some([...clientFaults, "freeze"], [0, 1, 1, 1, 2, 2, 4]),
  };
}

/** Without `job-records` in the baseline, a node stores jobs as keys, as 1.4.0 does. */
const baselineFeatures = baseline as unknown as string[];
const recordsAt = baseline.indexOf("job-records");

function restoreBaseline(): void {
  if (!baseline.includes("job-records")) baselineFeatures.splice(recordsAt, 0, "job-records");
}

export async function simulateClients(seed: number, aim?: ClientAim): Promise<ClientRun> {
  const random = new SeededRandom(seed);
  const plan = { ...drawPlan(random), ...(aim && { ...clientAims[aim], aim }) };
  if (aim !== "migration") return { seed, ...(await new ClientSimulation(random, plan).run()) };
  const beside = clientAims[migratingAims[seed % migratingAims.length] as ClientAim];
  const both = { ...plan, ...beside, programs: [...plan.programs, ...beside.programs] };
  const realLimits = { ...sliceLimits };
  Object.assign(sliceLimits, { keys: random.pick([5, 20]), jobs: random.pick([1, 3]) });
  baselineFeatures.splice(recordsAt, 1);
  try {
    return { seed, ...(await new ClientSimulation(random, both).run()) };
  } finally {
    restoreBaseline();
    Object.assign(sliceLimits, realLimits);
  }
}

class ClientSimulation {
  readonly #plan: Plan;
  readonly #time = new SimTime();
  readonly #coverage = new Coverage();
  readonly #trace = new Trace();
  readonly #connections: SimConnections;
  readonly #site: Site;
  #ended: ClientRun["failure"] | "running" = "running";

  constructor(random: SeededRandom, plan: Plan) {
    this.#plan = plan;
    this.#connections = new SimConnections(this.#time, random);
    this.#site = new Site({
      ...{ connections: this.#connections, nodeCount: plan.nodeCount, onBug: this.#fail },
      kinds: [tagList as unknown as AnyKind],
    });
  }

  readonly #fail = (error: unknown): void => {
    if (this.#ended === "running") this.#ended = { error };
  };

  async run(): Promise<Omit<ClientRun, "seed">> {
    const [time, connections, site] = [this.#time, this.#connections, this.#site];
    const restore = simulateRuntime(connections, { coverage: this.#coverage, fail: this.#fail });
    await this.#play().catch(this.#fail);
    site.close();
    await restore();
    const failure = this.#ended === "running" ? null : this.#ended;
    const [plan, coverage, trace] = [this.#plan, this.#coverage, this.#trace];
    return { plan, failure, simulatedMs: time.nowMs, coverage, trace };
  }

  async #play(): Promise<void> {
    const [time, site] = [this.#time, this.#site];
    const isHeld = this.#plan.aim === "migration";
    if (isHeld) for (const node of site.cluster.machines) node.installed = "older";
    site.start();
    while (!site.cluster.isReady) claim(time.step(endingMs), () => "no node was elected");
    const faults = new ClientFaults(site, this.#connections);
    const scene = new ClientScene({
      ...{ site, faults, coverage: this.#coverage, trace: this.#trace },
      random: this.#connections.random.stream("programs"),
      needsOneEndpoint: !isHeld && nodeFaults.every((fault) => !this.#plan.faults.includes(fault)),
    });
    setInterval(() => scene.checkDemands(), checkEveryMs);
    this.#direct(scene).catch(this.#fail);
    while (this.#ended === "running") {
      time.step(Infinity);
      faults.look();
      scene.look();
      await afterPromises();
    }
  }

  async #direct(scene: ClientScene): Promise<void> {
    const running = new Set(this.#plan.programs);
    const start = (isChosen: (name: string) => boolean): void => {
      for (const [name, program] of Object.entries({ ...programs, ...aimedPrograms })) {
        if (running.has(name) && isChosen(name))
          program(scene).then(() => running.delete(name), this.#fail);
      }
    };
    const isHeld = this.#plan.aim === "migration";
    start((name) => name === "job-backlog");
    if (isHeld) await this.#beginMigration(scene);
    start((name) => name !== "job-backlog");
    if (isHeld) await this.#endHold(scene);
    await this.#strike(scene);
    scene.isOver = true;
    const endMs = this.#time.nowMs + endingMs;
    await scene.until(() => running.size === 0 || this.#time.nowMs > endMs);
    const calls = [...scene.openCalls].map(({ name }) => name).join(", ");
    claim(running.size === 0, () => `no end of ${[...running].join(", ")}; open calls: ${calls}`);
    if (this.#plan.programs.some((name) => name in aimedPrograms)) await checkRecapsOfRun(scene);
    scene.closeClients();
    await scene.sleep(10);
    const { size } = this.#connections.open;
    claim(size === 0, () => `closed clients have left ${size} connections open`);
    if (this.#ended === "running") this.#ended = null;
  }

  async #crash(scene: ClientScene, fault: ClientFault, node?: SimProcess): Promise<void> {
    const ms = 100 + this.#connections.random.stream(`${fault} of ${node?.id}`).below(1_000);
    scene.note(`fault: ${fault}, ${ms} ms`);
    const end = scene.faults.begin(fault, ms, node);
    await scene.sleep(ms);
    end();
  }

  /** The backlog is stored as keys. Then all nodes restart with the whole baseline. */
  async #beginMigration(scene: ClientScene): Promise<void> {
    await scene.sleep(1_000);
    const outage = this.#crash(scene, "outage");
    restoreBaseline();
    await outage;
  }

  /** Most migrations meet a crash, and some faults strike under the hold. Then the nodes restart one by one, and the parts move. */
  async #endHold(scene: ClientScene): Promise<void> {
    const random = this.#connections.random.stream("end of the hold");
    const position = () => scene.history.rowAt(migrationKey, scene.revision);
    await scene.until(() => position() !== null);
    await scene.sleep(300 * random.float());
    if (position()?.value.length !== 0 && random.below(4) !== 0) {
      this.#coverage.add("nodes die during the migration");
      await this.#crash(scene, random.pick(["kill", "outage"]));
    }
    await this.#strike(scene, faultsMs * random.float());
    for (const node of this.#site.cluster.machines) {
      await scene.sleep(2_000 * random.float());
      node.installed = "newer";
      await this.#crash(scene, "kill", node);
    }
    const ofParts = () => scene.history.rowAt(partMigrationKey, scene.revision);
    await scene.until(() => ofParts() !== null);
    await scene.sleep(200 * random.float());
    if (ofParts()?.value.length === 0) return;
    this.#coverage.add("nodes die during the migration of parts");
    await this.#crash(scene, random.pick(["kill", "outage"]));
  }

  async #strike(scene: ClientScene, forMs = faultsMs): Promise<void> {
    const { faults } = scene;
    const random = this.#connections.random.stream("times of faults");
    const endMs = this.#time.nowMs + forMs;
    for (let count = 0; ; count++) {
      await scene.sleep(6_000 * random.float());
      if (this.#time.nowMs > endMs) return;
      const fault = this.#plan.faults[count % this.#plan.faults.length];
      if (fault === undefined) continue;
      const meanMs = fault === "long-outage" ? longOutageMeanMs : random.pick([2_000, 12_000]);
      const ms = Math.ceil(meanMs * (0.5 + random.float()));
      // Most faults meet the answer to a write on its way.
      for (let left = random.below(4); left > 0; left--) await this.#nextCommit(scene);
      scene.note(`fault: ${fault}, ${ms} ms; node ${this.#site.cluster.leader.id} leads`);
      this.#coverage.add(`fault: ${fault}`);
      const end = faults.begin(fault, ms);
      await scene.sleep(ms);
      end();
      scene.note(`the fault ends`);
    }
  }

  /** Resolves when the cluster commits a change, or after two seconds. */
  #nextCommit(scene: ClientScene): Promise<void> {
    const committed = new Promise<void>((resolve) => scene.onCommit("", () => resolve()));
    return Promise.race([committed, scene.sleep(2_000)]);
  }
}

/** All that is needed to see a failure again. */
export function describeClientRun(
  { seed, plan, failure, trace }: ClientRun,
  events: number,
): string {
  const error = failure?.error;
  const aim = plan.aim === undefined ? "" : ` --aim ${plan.aim}`;
  const reason = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return [
    failure === null ? `seed ${seed} holds` : `seed ${seed} fails: ${reason}`,
    `${plan.nodeCount} nodes; programs: ${plan.programs.join(", ")}; faults: ${plan.faults.join(", ") || "none"}`,
    ...trace.lastEvents.slice(-events),
    `trace hash ${trace.hash}; replay: npm run sim -- client${aim} --seed ${seed}`,
  ].join("\n");
}

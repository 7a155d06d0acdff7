/**
 * A member restarts with an empty data directory and its old flags. It has forgotten its votes and the entries that it
 * acknowledged, so it must not take part under its old ID. A supervisor keeps restarting it until the operator replaces it.
 */
import type { Violation } from "../history/history.ts";
import type { Fault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { Operator } from "./operator.ts";

/** Long enough for some writes, and shorter than an election timeout. */
const lagMs = 700;
/** Long enough for an election. */
const electionMs = 3_000;

export interface LostVolumeParts {
  readonly world: World;
  readonly operator: Operator;
  readonly logEvent: (line: string) => void;
  readonly report: (violation: Violation) => void;
  /** Partitions a member from its peers. */
  readonly isolate: (machine: Machine, forMs: number) => void;
}

/** Call it as a job of the operator, while the loss of one member's data is survivable. */
export async function loseVolume(
  { world, operator, logEvent, report, isolate }: LostVolumeParts,
  machine: Machine,
  { state, peers, forMs }: Fault & { kind: "lostVolume" },
): Promise<void> {
  const others = operator.machines.filter((one) => one !== machine);
  if (!others.every((other) => knowsAsStarted(other, machine))) return;
  // The leader comes last, so that it is among the members that have the latest writes.
  others.sort((a, b) => Number(a.member?.raft.isLeader) - Number(b.member?.raft.isLeader));
  const minority = others.length >> 1;
  if (peers === "lagging") {
    for (const other of others.slice(0, minority)) isolate(other, lagMs);
    await world.sleep(lagMs - 1);
    // Another fault may have corrupted a peer in the meantime.
    if (!operator.canSurviveLoss) return;
  }
  const down = { up: [], oneDown: others.slice(-1), lagging: others.slice(minority), allDown: others }[peers];
  for (const one of [machine, ...down]) one.kill();
  machine.replaceDrive(world.machines.length * 7 + machine.boots);
  operator.markCorrupt(machine);
  operator.emptied.add(machine);
  // The only initial member of a cluster has no peer to ask, so nothing can stop it from bootstrapping again.
  const isAlone = machine.flags.includes(`--initial-cluster=${machine.name}=${machine.peerUrl}`);
  if (state === "existing" || isAlone) machine.flags = [...machine.flags, "--initial-cluster-state=existing"];
  logEvent(
    `[${world.nowMs.toFixed(1)}] ${machine.name} loses its volume; down: ${down.map(({ name }) => name).join()}`,
  );
  void machine.boot();
  await world.sleep(electionMs + forMs);
  for (const one of down) void one.boot();
  await world.sleep(electionMs);
  if (machine.isServing)
    report({
      checker: "identity",
      message: `${machine.name} serves under its old ID with an empty volume`,
      details: [],
    });
  operator.replaceLost(machine);
}

/** A peer that has not applied the member's publication cannot distinguish the restart from a first start. */
function knowsAsStarted({ member }: Machine, { peerUrl }: Machine): boolean {
  const members = member?.membership.members() ?? [];
  return members.some(({ peerUrls, clientUrls }) => peerUrls.includes(peerUrl) && clientUrls.length > 0);
}

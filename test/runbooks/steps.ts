/** The operator's steps that several runbooks share. */
import { healthy, logged, seedKeys } from "./checks.ts";
import type { Machine } from "./machine.ts";
import { type ListedMember, retry } from "./member-api.ts";
import type { Programs } from "./site.ts";

export const backupFile = "backup.db";

/** Takes effect at the machines' next `start`. */
export function install(programs: Programs, ...machines: Machine[]): void {
  for (const machine of machines) machine.programs = programs;
}

/** Lists these machines in each one's `--initial-cluster`. */
export function configure(...members: Machine[]): void {
  for (const member of members) member.initialCluster = members;
}

export async function start(...members: Machine[]): Promise<void> {
  for (const member of members) member.start();
  await healthy(...members);
}

/** Repeats the stopped members' latest command lines. */
export async function restart(...members: Machine[]): Promise<void> {
  for (const member of members) member.restart();
  await healthy(...members);
}

export async function kill(...members: Machine[]): Promise<void> {
  await Promise.all(members.map((member) => member.process.kill()));
}

export async function seed({ api }: Machine): Promise<void> {
  await api.put(seedKeys.plain);
  await api.putWithLease(seedKeys.leased, 3_600);
  await api.fill(30);
}

/** Starts a new cluster, and waits until each member has the seed keys. */
export async function bootstrap(...members: Machine[]): Promise<void> {
  configure(...members);
  await start(...members);
  await seed(members[0]);
  for (const { api } of members) await api.contents();
}

/** Restarts one member at a time with other programs. */
export async function rollOut(programs: Programs, ...members: Machine[]): Promise<void> {
  install(programs, ...members);
  for (const member of members) {
    await member.stop();
    await start(member);
  }
}

export async function backUp(member: Machine): Promise<void> {
  await member.etcdctl("snapshot", "save", backupFile);
}

/** Replaces the data directory with the backup. */
export async function restoreBackup(
  machine: Machine,
  flags: readonly string[] = [],
  tool = machine.programs.etcdutl,
): Promise<void> {
  machine.wipe();
  await machine.site.run(tool, "snapshot", "restore", backupFile, ...machine.restoreFlags, ...flags);
}

export function hex(id: string): string {
  return BigInt(id).toString(16);
}

/** The machine's entry in the member list of `via`. */
export async function entryOf(machine: Machine, via: Machine): Promise<ListedMember | undefined> {
  return (await via.api.members()).find(({ peerURLs }) => peerURLs.includes(machine.peerUrl));
}

export async function idOf(machine: Machine, via: Machine): Promise<string> {
  const entry = await entryOf(machine, via);
  if (entry === undefined) throw new Error(`${via.name} does not list ${machine.name}`);
  return hex(entry.ID);
}

/**
 * Retries `etcdctl member`, because a cluster rejects changes until its peers have been connected for five seconds. An
 * attempt that timed out may have taken effect, which `isDone` detects.
 */
async function reconfigure(via: Machine, args: string[], isDone: () => Promise<boolean>): Promise<void> {
  const attempt = (): Promise<unknown> =>
    via.etcdctl("member", ...args).catch(async (error: unknown) => {
      if (!(await isDone())) throw error;
    });
  await retry(`member ${args.join(" ")} succeeds`, attempt, 1_000);
}

export async function removeMember(machine: Machine, via: Machine): Promise<void> {
  await reconfigure(via, ["remove", await idOf(machine, via)], async () => (await entryOf(machine, via)) === undefined);
}

/** Runs `member add`, and updates the machine's `--initial-cluster`. */
export async function addMember(machine: Machine, via: Machine, ...flags: string[]): Promise<void> {
  const isListedBy = async (member: Machine): Promise<boolean> => (await entryOf(machine, member)) !== undefined;
  await reconfigure(via, ["add", machine.name, `--peer-urls=${machine.peerUrl}`, ...flags], () => isListedBy(via));
  const urls = (await via.api.members()).flatMap(({ peerURLs }) => peerURLs);
  machine.initialCluster = via.site.machines.filter(({ peerUrl }) => urls.includes(peerUrl));
  // A new member exits if the peer that it asks has not applied the change yet.
  for (const peer of machine.initialCluster.filter(({ isRunning }) => isRunning)) {
    await retry(`${peer.name} lists ${machine.name}`, () => isListedBy(peer));
  }
}

/** Adds a machine with an empty directory as a voter. */
export async function joinAsVoter(machine: Machine, via: Machine): Promise<void> {
  await addMember(machine, via);
  machine.wipe();
  machine.start("--initial-cluster-state=existing");
  await healthy(machine);
}

/** Adds a machine with an empty directory as a learner, and promotes it. */
export async function joinAsLearner(machine: Machine, via: Machine): Promise<void> {
  await addMember(machine, via, "--learner");
  machine.wipe();
  machine.start("--initial-cluster-state=existing");
  await logged(machine.process, "ready to serve client requests");
  await reconfigure(via, ["promote", await idOf(machine, via)], async () => !(await entryOf(machine, via))?.isLearner);
  await healthy(machine);
}

/** Makes `to` the leader, if `from` is the only other running member. */
export async function moveLeader(from: Machine, to: Machine): Promise<void> {
  await retry(`${to.name} leads`, async () => {
    const { header, leader } = await to.api.status();
    if (leader !== header.member_id) await from.etcdctl("move-leader", hex(header.member_id));
  });
}

/** Starts a new term, whose leader does not know how much of the log a stopped member had. */
export async function forceElection(first: Machine, second: Machine): Promise<void> {
  await moveLeader(first, second);
  await moveLeader(second, first);
}

/** The JSON report (`-w json`). IDs are hexadecimal, as in etcd's text output. */
import { formatId } from "../../../membership/member.ts";
import { nameOf } from "../../../tools/recovery/new-cluster-members.ts";
import { nextCommands } from "./next-commands.ts";
import type { Plan } from "../../../tools/recovery/plan.ts";
import type { Findings, Work } from "../../../tools/recovery/prepare.ts";

export interface Outcome {
  readonly work: Work | undefined;
  readonly refusal: string | undefined;
  readonly isMade: boolean;
  readonly tlsFlags: readonly string[] | undefined;
}

export function findingsToJson(
  { clusterId, members, selection, probes }: Findings,
  { work, refusal, ...outcome }: Outcome,
): Record<string, unknown> {
  return {
    clusterId: formatId(clusterId),
    members: members.map((member) => ({
      id: formatId(member.id),
      name: nameOf(member),
      peerURLs: member.peerUrls,
      isLearner: member.isLearner,
      answer: probes.find((probe) => probe.member.id === member.id)?.state,
    })),
    disks: selection.assessments.map(({ source, alone, lostEntries }) => ({
      name: source.name,
      kind: source.kind,
      memberId: source.memberId === undefined ? undefined : formatId(source.memberId),
      term: alone?.history.end.term,
      index: alone?.history.end.index,
      revision: alone?.database?.revision,
      lastWritten: source.writtenMs === 0 ? undefined : new Date(source.writtenMs).toISOString(),
      damage: source.damage,
      lostEntries,
    })),
    refusal,
    ...(work === undefined ? {} : { room: work.strategy, ...planToJson(work.plan, outcome) }),
  };
}

export function planToJson(
  plan: Plan,
  { isMade, tlsFlags }: Pick<Outcome, "isMade" | "tlsFlags">,
): Record<string, unknown> {
  const { newClusterId, revision, members } = plan;
  const next = nextCommands(plan, tlsFlags);
  return {
    isMade,
    newClusterId,
    newRevision: revision,
    newMembers: members.map(({ name, dataDir, walDir, isInPlace }, at) => ({
      name,
      dataDir,
      walDir,
      isInPlace,
      copy: next[at].copy,
      start: next[at].start,
    })),
  };
}

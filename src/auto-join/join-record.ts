/**
 * `member/auto-join.json`, which upstream etcd ignores. It is in `member/` so that it disappears with the data.
 * The functions are synchronous, so that no request is handled between a decision and its record.
 */
import { dirname } from "node:path";
import { asObject, asString, asStrings } from "../membership/json.ts";
import type { Disk } from "../platform/disk.ts";
import { syncDirectoryEntries } from "../server/bootstrap/data-dir.ts";
import { records } from "../storage/member/file-kinds.ts";
import { MemberFiles } from "../storage/member/member-files.ts";
import { type BootstrapPlan, parsePlan } from "./bootstrap-plan.ts";

interface Joining {
  /** In hex. */
  readonly clusterId: string;
  readonly peerUrls: readonly string[];
}

export interface JoinRecord {
  /**
   * The token of the only cluster in which this directory may become an initial member. It is erased before the member
   * sends its first Raft message, so it also proves that the member has never voted.
   */
  readonly claim?: string | undefined;
  /** How this member was bootstrapped. It counts only together with a WAL. */
  readonly plan?: BootstrapPlan | undefined;
  /** The cluster that was asked to admit this member. Once it has removed the predecessor, none of its members dials here. */
  readonly joining?: Joining | undefined;
  /** Auto-join or a repair has added this member, so it promotes itself. A learner that an operator added does not. */
  readonly wasAdmitted?: boolean;
  /** The member was removed as a learner that an operator had added. It does not rejoin, which would make it a voter. */
  readonly wasManualLearner?: boolean;
}

export function hasJoinRecord(disk: Disk, memberDir: string): boolean {
  return new MemberFiles(disk, memberDir).hasRecord(records.autoJoin);
}

/** Empty if the file is missing or invalid. That is safe: the member then joins like any other. */
export function readJoinRecord(disk: Disk, memberDir: string): JoinRecord {
  return new MemberFiles(disk, memberDir).read(records.autoJoin, parseRecord) ?? {};
}

function parseRecord(json: unknown): JoinRecord {
  const { claim, plan, joining, wasAdmitted, wasManualLearner } = asObject(json);
  return {
    claim: asString(claim) || undefined,
    plan: plan === undefined ? undefined : parsePlan(plan),
    joining: joining === undefined ? undefined : parseJoining(joining),
    wasAdmitted: wasAdmitted === true,
    wasManualLearner: wasManualLearner === true,
  };
}

function parseJoining(value: unknown): Joining {
  const { clusterId, peerUrls } = asObject(value);
  return { clusterId: asString(clusterId), peerUrls: asStrings(peerUrls) };
}

/** Atomic and durable. */
export function writeJoinRecord(disk: Disk, memberDir: string, record: JoinRecord): void {
  disk.makeDirectory(memberDir);
  new MemberFiles(disk, memberDir).write(records.autoJoin, record);
  // The data directory may be new too, and a start that finds a restored WAL does not fsync its entry.
  syncDirectoryEntries(disk, [memberDir, dirname(memberDir)]);
}

/** Compares the data of the voters over their client ports, before a new member copies the leader's. */
import { InvariantError } from "../base/assert.ts";
import { sourceVerdict } from "../base/corruption-verdicts.ts";
import { messageOf } from "../base/errors.ts";
import { ClientTarget } from "../hashes/client-target.ts";
import { HashCollector, isCostlyToScan } from "../hashes/collector.ts";
import { compareMembers } from "../hashes/compare-members.ts";
import { type Comparison, decisive } from "../hashes/comparison.ts";
import { type ClusterAccess, inspectCluster, type MemberReport, readHttp, withClient } from "./cluster-health.ts";

/** The sources of a repair differ, and none has a majority. */
export class DisagreementError extends Error {
  override readonly name = "DisagreementError";
  readonly difference: string;

  constructor(difference: string) {
    super(
      `the members' data differs and no version has a majority (${difference}). Nothing was changed. Find the corrupt member, ` +
        "for example by comparing `etcdctl get --consistency=s` on each, and remove it, or run `quorate recover` with all disks",
    );
    this.difference = difference;
  }
}

export interface SourceCheck {
  /**
   * Large upstream members scan unless their cached hashes give this verdict, and if a difference needs their vote. `current`
   * also covers corruption since the last compaction.
   */
  readonly verdict: "current" | "cached" | "optional";
  /** The member that the operator replaces. Upstream copies may outvote it, because that is the operator's intent. */
  readonly replacedId?: bigint | undefined;
  /** Reports such a scan, or that the current data was not compared. */
  readonly print?: (line: string) => void;
}

/**
 * @returns the IDs of the reachable voters that differ from the majority of the reachable voters.
 * @throws {DisagreementError} if there is no majority.
 * @throws {Error} when the hashes cannot be obtained.
 */
export async function findCorruptVoters(access: ClusterAccess, check: SourceCheck): Promise<readonly bigint[]> {
  try {
    return await compareVoters(access, check);
  } catch (cause) {
    if (cause instanceof DisagreementError || cause instanceof InvariantError) throw cause;
    throw new Error(`cannot compare the members' data: ${messageOf(cause)}`, { cause });
  }
}

async function compareVoters(
  access: ClusterAccess,
  { verdict, print, replacedId }: SourceCheck,
): Promise<readonly bigint[]> {
  const collector = new HashCollector(access.clock);
  const reports = (await inspectCluster(access)).members.filter(({ isUp, isLearner }) => isUp && !isLearner);
  if (reports.length < 2) return [];
  const voters = reports.map((report) => targetOf(access, report));
  const scan = async (): Promise<bigint[]> => {
    if ((await Promise.all(voters.map(isCostlyToScan))).includes(true))
      print?.("Comparing the voters one at a time. An upstream member applies no write while it hashes its database.");
    const [current] = await compareMembers(collector, voters, { mayScan: true, needsAll: true });
    return outvoted(voters, current, replacedId);
  };
  if (verdict === "current" || voters.some(({ hasCorruptAlarm }) => hasCorruptAlarm)) return scan();
  const [current, ...cached] = await compareMembers(collector, voters, { mayScan: false, needsAll: true });
  if (cached.length === 0) return outvoted(voters, current, replacedId);
  if (current.absent("corrupt").length > 0) return scan();
  const found = decisive([current, ...cached]);
  if (found.hashes.size === voters.length) {
    print?.(`Compared the voters up to revision ${found.revision}, by the hashes of their compactions.`);
    return outvoted(voters, found, replacedId);
  }
  if (verdict === "optional" && !found.differs) {
    print?.("The voters were not compared, because some have no cached hash. See `quorate doctor --scan-upstream`.");
    return [];
  }
  return scan();
}

async function outvoted(voters: readonly ClientTarget[], found: Comparison, replacedId?: bigint): Promise<bigint[]> {
  const failure = [...found.missing.values()].find(({ reason }) => reason !== "corrupt");
  if (failure !== undefined) throw failure.error ?? new Error("their compact revisions differ");
  const unreadable = found.absent("corrupt");
  if (unreadable.length > 0 && found.hashes.size === 0) throw new DisagreementError("no database is readable");
  if (!found.differs) return unreadable;
  const compared = voters.filter(({ id }) => found.hashes.has(id));
  const isIntended = found.sides.some((ids) => ids.length === 1 && ids[0] === replacedId);
  const isCopy = await Promise.all(compared.map((voter) => (isIntended ? voter.isUnverified() : voter.mayBeCopy())));
  const independentOf = (ids: bigint[]): number =>
    compared.filter(({ id }, at) => ids.includes(id) && !isCopy[at]).length;
  const majority = sourceVerdict(found.sides.map((ids) => ({ ids, independent: independentOf(ids) })));
  if (majority !== undefined) return [...found.against(majority.ids[0]).differing.flat(), ...unreadable];
  const list = compared.map(
    ({ id, name }, at) => `${name} ${found.hashes.get(id)}${isCopy[at] ? " (unverified copy)" : ""}`,
  );
  throw new DisagreementError(`HashKV at revision ${found.revision}: ${list.join(", ")}`);
}

function targetOf(access: ClusterAccess, voter: MemberReport): ClientTarget {
  return new ClientTarget({
    name: voter.name,
    status: voter.status!,
    call: (method, fields, options) =>
      withClient(access, voter.clientUrls, (client) => client.call(method, fields, options)),
    scrape: () => readHttp(access, voter, "/metrics", (body) => body),
    requestTimeoutMs: access.timeoutMs,
  });
}

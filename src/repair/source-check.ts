/** Compares the data of the voters over their client ports, before a new member copies the leader's. */
import { sourceVerdict } from "../base/corruption-verdicts.ts";
import { messageOf } from "../base/errors.ts";
import { ClientError } from "../client/client-error.ts";
import { ClientTarget } from "../hashes/client-target.ts";
import { HashCollector, isCostlyToScan, ScanOmitted } from "../hashes/collector.ts";
import { compareMembers, type MemberComparison } from "../hashes/compare-members.ts";
import { differs, hashIn } from "../hashes/hash-groups.ts";
import { sleep } from "../platform/sleep.ts";
import { Code } from "../wire/errors.ts";
import { type ClusterAccess, inspectCluster, type MemberReport, readHttp, withClient } from "./cluster-health.ts";

/** A voter may stop or lag during the comparison. */
const attemptsMax = 3;
const retryMs = 1_000;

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
  /** Reports such a scan, or that the current data was not compared. */
  readonly print?: (line: string) => void;
}

/**
 * @returns the IDs of the reachable voters that differ from the majority of the reachable voters.
 * @throws {DisagreementError} if there is no majority.
 * @throws {Error} when the hashes cannot be obtained.
 */
export async function findCorruptVoters(access: ClusterAccess, check: SourceCheck): Promise<readonly bigint[]> {
  const collector = new HashCollector(access.clock);
  for (let attempt = 1; ; attempt++) {
    try {
      return await compareVoters(access, collector, check);
    } catch (cause) {
      if (cause instanceof DisagreementError) throw cause;
      if (attempt === attemptsMax) throw new Error(`cannot compare the members' data: ${messageOf(cause)}`, { cause });
    }
    await sleep(access.clock, retryMs);
  }
}

async function compareVoters(
  access: ClusterAccess,
  collector: HashCollector,
  { verdict, print }: SourceCheck,
): Promise<readonly bigint[]> {
  const reports = (await inspectCluster(access)).members.filter(({ isUp, isLearner }) => isUp && !isLearner);
  if (reports.length < 2) return [];
  const voters = reports.map((report) => targetOf(access, report));
  const scan = async (): Promise<bigint[]> => {
    if ((await Promise.all(voters.map(isCostlyToScan))).includes(true))
      print?.("Comparing the voters one at a time. An upstream member applies no write while it hashes its database.");
    return outvoted(voters, await compareMembers(collector, voters, true));
  };
  if (verdict === "current" || voters.some(({ hasCorruptAlarm }) => hasCorruptAlarm)) return scan();
  const found = await compareMembers(collector, voters, false);
  if (!found.responses.some(({ error }) => error instanceof ScanOmitted)) return outvoted(voters, found);
  const cached = found.groups.find(({ responses }) => responses.length === voters.length);
  const isSuspect =
    found.groups.some((group) => group !== cached && differs(group)) ||
    found.responses.some(({ error }) => isUnreadable(error));
  if (cached !== undefined && !isSuspect) {
    print?.(`Compared the voters up to revision ${cached.revision}, by the hashes of their compactions.`);
    return outvoted(voters, { groups: [cached], responses: cached.responses });
  }
  if (verdict === "optional" && !isSuspect) {
    print?.("The voters were not compared, because some have no cached hash. See `quorate doctor --scan-upstream`.");
    return [];
  }
  return scan();
}

async function outvoted(voters: readonly ClientTarget[], { groups, responses }: MemberComparison): Promise<bigint[]> {
  const readable = responses.filter(({ error }) => !isUnreadable(error));
  const failure = readable.find(({ hash }) => hash === undefined);
  if (failure !== undefined) throw failure.error;
  if (readable.length === 1) return voters.filter((voter) => voter !== readable[0].target).map(({ id }) => id);
  if (readable.length === 0) throw new DisagreementError("no database is readable");
  const group = groups.find((each) => each.responses.length === readable.length);
  if (group === undefined) throw new Error("their compact revisions differ");
  const hashes = voters.map((voter) => hashIn(group, voter)?.hash);
  const isCopy = await Promise.all(voters.map((voter) => voter.isUnverified()));
  // An unverified copy would repeat the vote of its source. It counts only if no independent data is readable.
  const independent = hashes.filter((hash, at) => hash !== undefined && !isCopy[at]);
  const majority = sourceVerdict(independent.length > 0 ? independent : hashes);
  if (majority !== undefined) return voters.filter((_, at) => hashes[at] !== majority).map(({ id }) => id);
  const list = voters.map(
    ({ name }, at) => `${name} ${hashes[at] ?? "unreadable"}${isCopy[at] ? " (unverified copy)" : ""}`,
  );
  throw new DisagreementError(`HashKV at revision ${group.revision}: ${list.join(", ")}`);
}

/** Whether the member reports that its file is corrupt. */
function isUnreadable(error: unknown): boolean {
  return error instanceof ClientError && error.code === Code.DataLoss;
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

/** Compares the data of the voters over their client ports, before a new member copies the leader's. */
import { sourceVerdict } from "../base/corruption-verdicts.ts";
import { messageOf } from "../base/errors.ts";
import { ClientError } from "../client/client-error.ts";
import { hashAtRevision } from "../client/tools/hash-kv.ts";
import { sleep } from "../platform/sleep.ts";
import { Code } from "../wire/errors.ts";
import { HealthRequest, HealthResponse } from "../wire/gen/quoratepb/statistics.ts";
import { type ClusterAccess, inspectCluster, type MemberReport, withClient } from "./cluster-health.ts";

/** A concurrent compaction makes hashes incomparable. */
const attemptsMax = 5;
const retryMs = 500;
const health = {
  path: "/quoratepb.Statistics/Health",
  request: HealthRequest,
  response: HealthResponse,
  repeatable: true,
};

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

/**
 * @returns the IDs of the reachable voters that differ from the majority of the reachable voters.
 * @throws {DisagreementError} if there is no majority.
 * @throws {Error} when the hashes cannot be obtained.
 */
export async function findCorruptVoters(access: ClusterAccess): Promise<readonly bigint[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await compareVoters(access);
    } catch (cause) {
      // A mismatch is retried too: without live keys, a hash depends on the progress of a compaction.
      if (attempt >= (cause instanceof DisagreementError ? 2 : attemptsMax)) {
        throw cause instanceof DisagreementError
          ? cause
          : new Error(`cannot compare the members' data: ${messageOf(cause)}`, { cause });
      }
    }
    await sleep(access.clock, retryMs);
  }
}

async function compareVoters(access: ClusterAccess): Promise<readonly bigint[]> {
  const voters = (await inspectCluster(access)).members.filter(({ isUp, isLearner }) => isUp && !isLearner);
  if (voters.length < 2) return [];
  const revision = Math.min(...voters.map(({ status }) => Number(status?.header?.revision)));
  const hashes = await Promise.all(voters.map((voter) => hashOf(access, voter, revision)));
  const readable = hashes.filter((response) => response !== undefined);
  if (new Set(readable.map(({ compactRevision }) => compactRevision)).size > 1)
    throw new Error("their compact revisions differ");
  const isCopy = await Promise.all(voters.map((voter) => isUnverified(access, voter)));
  // An unverified copy would repeat the vote of its source. It counts only if no independent data is readable.
  const independent = hashes.filter((response, at) => response !== undefined && !isCopy[at]);
  const majority = sourceVerdict((independent.length > 0 ? independent : hashes).map((response) => response?.hash));
  if (majority !== undefined) return voters.filter((_, at) => hashes[at]?.hash !== majority).map(({ id }) => id);
  const list = voters
    .map(({ name }, at) => `${name} ${hashes[at]?.hash ?? "unreadable"}${isCopy[at] ? " (unverified copy)" : ""}`)
    .join(", ");
  throw new DisagreementError(`HashKV at revision ${revision}: ${list}`);
}

/** Upstream members and older releases do not report it. */
async function isUnverified(access: ClusterAccess, { clientUrls }: MemberReport): Promise<boolean> {
  try {
    const { metrics } = await withClient(access, clientUrls, (client) =>
      client.call(health, {}, { timeoutMs: access.timeoutMs, mayBeMissing: true }),
    );
    return /^quorate_server_database_unverified 1$/m.test(metrics);
  } catch (error) {
    if (error instanceof ClientError && error.code === Code.Unimplemented) return false;
    throw error;
  }
}

/** Undefined when the member reports that its file is corrupt. */
async function hashOf(access: ClusterAccess, { clientUrls }: MemberReport, revision: number) {
  try {
    return await withClient(access, clientUrls, (client) => hashAtRevision(client, revision));
  } catch (error) {
    if (error instanceof ClientError && error.code === Code.DataLoss) return undefined;
    throw error;
  }
}

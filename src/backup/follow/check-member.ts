/** The checks before a member is followed. They write nothing. */
import { formatId } from "../../membership/member.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import { CommittedReader } from "../../storage/wal/committed-reader.ts";
import type { MemberEndpoint, MemberIdentity, MemberStatus } from "./member-endpoint.ts";
import { ownerOfWal } from "./member-wal.ts";

/** A member may apply an entry before it has written it. */
const walWait = { attempts: 4, pauseMs: 500 };
const laterBytes = 4 << 20;

/** @throws {Error} unless the endpoint's member can be followed, and writes the WAL in `walDir`. */
export async function checkMember(platform: Platform, endpoint: MemberEndpoint, walDir: string): Promise<MemberStatus> {
  const owner = ownerOfWal(platform.disk, walDir);
  const status = await endpoint.status();
  if (describe(owner) !== describe(status))
    throw new Error(`the WAL in ${walDir} belongs to ${describe(owner)}, but ${endpoint.url} is ${describe(status)}`);
  await endpoint.requireRoot();
  for (let attempt = 1; !(await isCurrent(new CommittedReader(platform.disk, walDir), endpoint)); attempt++) {
    if (attempt === walWait.attempts)
      throw new Error(
        `the WAL in ${walDir} does not end where the log of ${endpoint.url} does: it is a copy, from before a restore, or corrupt`,
      );
    await sleep(platform.clock, walWait.pauseMs);
  }
  return status;
}

/** A copy and a restore keep the IDs. The member's own WAL has the applied entries, and commits none that the member has not. */
async function isCurrent(wal: CommittedReader, endpoint: MemberEndpoint): Promise<boolean> {
  const { appliedIndex } = await endpoint.status();
  if (!(await wal.reaches(appliedIndex))) return false;
  const later = await wal.follow(appliedIndex + 1, laterBytes);
  return later !== undefined && (later.at(-1)?.index ?? 0) <= (await endpoint.status()).commitIndex;
}

function describe({ memberId, clusterId }: MemberIdentity): string {
  return `member ${formatId(memberId)} of cluster ${formatId(clusterId)}`;
}

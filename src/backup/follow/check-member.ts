/** The checks before a member is followed. They write nothing. */
import { formatId } from "../../membership/member.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import { CommittedReader } from "../../storage/wal/committed-reader.ts";
import type { MemberEndpoint, MemberIdentity, MemberStatus } from "./member-endpoint.ts";
import { ownerOfWal } from "./member-wal.ts";

/** A member may apply an entry before it has written it. */
const walWait = { attempts: 4, pauseMs: 500 };

/** @throws {Error} unless the endpoint's member can be followed, and writes the WAL in `walDir`. */
export async function checkMember(platform: Platform, endpoint: MemberEndpoint, walDir: string): Promise<MemberStatus> {
  const owner = ownerOfWal(platform.disk, walDir);
  const status = await endpoint.status();
  if (describe(owner) !== describe(status))
    throw new Error(`the WAL in ${walDir} belongs to ${describe(owner)}, but ${endpoint.url} is ${describe(status)}`);
  await endpoint.requireRoot();
  const reader = new CommittedReader(platform.disk, walDir);
  for (let attempt = 1; !(await reader.reaches(status.appliedIndex)); attempt++) {
    if (attempt === walWait.attempts)
      throw new Error(
        `the WAL in ${walDir} ends before entry ${status.appliedIndex}, which ${endpoint.url} has applied: it is a copy, or corrupt`,
      );
    await sleep(platform.clock, walWait.pauseMs);
  }
  return status;
}

function describe({ memberId, clusterId }: MemberIdentity): string {
  return `member ${formatId(memberId)} of cluster ${formatId(clusterId)}`;
}

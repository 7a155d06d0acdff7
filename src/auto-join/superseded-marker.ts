/**
 * The empty file `member/superseded-by-<cluster ID>[-while-serving]`, which only earlier releases write. It keeps the member
 * from starting until an operator deletes it, so that an upgrade revives no cluster.
 */
import { join } from "node:path";
import type { Disk } from "../platform/disk.ts";
import { SupersededError } from "../server/contract/start-error.ts";

const pattern = /^superseded-by-([0-9a-f]{1,16})(-while-serving)?$/;

export interface Superseded {
  /** The ID of the other cluster, in hex. */
  readonly clusterId: string;
  readonly wasServing: boolean;
}

export function readSupersededMarker(disk: Disk, memberDir: string): Superseded | undefined {
  for (const name of disk.exists(memberDir) ? disk.list(memberDir) : []) {
    const match = pattern.exec(name);
    if (match !== null) return { clusterId: match[1], wasServing: match.at(2) !== undefined };
  }
  return undefined;
}

export function supersededError(
  { memberDir, paths }: { readonly memberDir: string; readonly paths: string },
  superseded: Superseded,
): SupersededError {
  const { clusterId, wasServing } = superseded;
  const loss = wasServing ? " while that was open to clients, and may lack its last writes" : "";
  return new SupersededError(
    `cluster ${clusterId} has superseded this member's cluster${loss}`,
    `check that ${clusterId} runs and has the data that you want; then move ${paths} away or replace the volume, and ` +
      `restart this member. To keep this data instead, stop all members of ${clusterId}, move their data away, and ` +
      `delete ${pathOf(memberDir, superseded)}`,
  );
}

function pathOf(memberDir: string, { clusterId, wasServing }: Superseded): string {
  return join(memberDir, `superseded-by-${clusterId}${wasServing ? "-while-serving" : ""}`);
}

/** Samples the size of each database and the NOSPACE alarm while a load runs. */
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import type { SpaceRecord } from "../history/load-history.ts";
import type { World } from "../world/world.ts";

const sampleMs = 50;

/** @returns a record for each sample in which a member's file had grown beyond its quota, or its alarm was raised. */
export async function sampleSpace(world: World, isOver: () => boolean): Promise<SpaceRecord[]> {
  const records: SpaceRecord[] = [];
  const shares = new Map<string, number>();
  for (; !isOver(); await world.sleep(sampleMs)) {
    for (const { name, member } of world.machines) {
      if (member === undefined) continue;
      const share = member.backend.size / member.quota.limitBytes;
      const hasAlarm = member.alarms.list(AlarmType.NoSpace).some(({ memberId }) => memberId === member.memberId);
      if (share > Math.max(1, shares.get(name) ?? 0) || hasAlarm)
        records.push({ member: name, atMs: world.nowMs, share, hasAlarm });
      shares.set(name, share);
    }
  }
  return records;
}

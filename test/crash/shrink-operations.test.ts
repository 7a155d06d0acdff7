/**
 * Cuts the power at each disk operation while a member shrinks its database file under writes. Every acknowledged write
 * and all earlier data must survive, the file must be valid, and shrinking must still work.
 */
import { beforeAll, expect, test } from "vitest";
import type { VirtualPlatform } from "../../src/platform/virtual/index.ts";
import { memberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { startMember } from "../../src/server/start-member.ts";
import { checkDatabase } from "../../src/storage/bbolt/check.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { decodeKeyValue } from "../../src/wire/hot/key-value.ts";
import { copyContents } from "../support/copied-drive.ts";
import { fullOr } from "../support/counts.ts";
import { propose, put, rangeAll } from "../support/member.ts";
import { VirtualMachine } from "../support/virtual-machine.ts";

const config = memberConfig({ dataDir: "/data", backendBatchIntervalMs: 20 });
const database = "/data/member/snap/db";
/** No spare space and small steps, because the database is small. */
const smallSteps = { spareBytes: 0, pagesMax: 12 };
const keys = 12;

async function startReady(platform: VirtualPlatform): Promise<Member> {
  const member = await startMember(config, platform);
  await member.whenReady();
  return member;
}

/** Writes many versions and compacts them, which leaves the live data at the end of the file. */
async function fill(platform: VirtualPlatform): Promise<void> {
  const member = await startReady(platform);
  for (let number = 0; number < keys * 12; number++) {
    await put(member, `old-${number % keys}`, `${number}`.padEnd(3000, "x"));
  }
  const revision = BigInt(member.store.currentRevision);
  await propose(member, "compaction", CompactionRequest.encode({ revision, physical: true }).finish());
  while (member.store.pendingCompactions > 0) {
    await new Promise<void>((resolve) => platform.clock.setTimer(resolve, 10));
  }
  await member.stop();
}

const filled = new VirtualMachine(0);
beforeAll(() => filled.scheduler.run(fill(filled.boot())));

function keyspace(member: Member): Map<string, string> {
  const pairs = member.store.range(rangeAll()).response.kvs.map((kv) => decodeKeyValue(kv));
  return new Map(pairs.map(({ key, value }) => [Buffer.from(key).toString(), Buffer.from(value).toString()]));
}

/** Shrinks the database completely while writing keys. `acknowledged` receives the keys of the acknowledged writes. */
async function shrinkUnderWrites(
  platform: VirtualPlatform,
  acknowledged: string[],
): Promise<{ before: number; after: number }> {
  const member = await startReady(platform);
  const before = member.backend.size;
  for (let number = 0, state = "more"; state === "more"; number++) {
    const written = put(member, `new-${number}`, "value").then(() => acknowledged.push(`new-${number}`));
    ({ state } = await member.backend.shrink(smallSteps));
    await written;
  }
  const after = member.backend.size;
  await member.stop();
  return { before, after };
}

test("a power failure at any disk operation of a shrink loses no acknowledged write", async () => {
  let operation = 1;
  for (; ; operation += fullOr(1, 7)) {
    const machine = new VirtualMachine(operation);
    copyContents(filled.drive.root, machine.drive.root);
    const platform = machine.boot();
    const acknowledged: string[] = [];
    if (!(await machine.crashDuring(platform, operation, () => shrinkUnderWrites(platform, acknowledged)))) break;
    const what = `power failed at operation ${operation}`;
    const db = BoltDb.open(machine.boot().disk, database, { readOnly: true });
    expect(checkDatabase(db), what).toEqual([]);
    db.close();
    const member = await machine.scheduler.run(startReady(machine.boot()));
    const found = keyspace(member);
    for (const key of acknowledged) expect(found.get(key), what).toBe("value");
    for (let number = 0; number < keys; number++) {
      expect(found.get(`old-${number}`), what).toMatch(new RegExp(`^${keys * 11 + number}x+$`));
    }
    await machine.scheduler.run(member.stop());
    const again = await machine.scheduler.run(shrinkUnderWrites(machine.boot(), []));
    expect(again.after, what).toBeLessThanOrEqual(again.before);
  }
  expect(operation).toBeGreaterThan(30);
  const machine = new VirtualMachine(0);
  copyContents(filled.drive.root, machine.drive.root);
  const { before, after } = await machine.scheduler.run(shrinkUnderWrites(machine.boot(), []));
  expect(after).toBeLessThan(before / 2);
}, 240_000);

/**
 * Cuts the power at each disk operation of a maintenance task. The drive must then hold either the old or the new
 * state: the member starts, every unaffected revision keeps its hash, and repeating the task succeeds.
 */
import { expect, test } from "vitest";
import { parseTarget } from "../../src/cli/etcdutl/commands/migrate.ts";
import { migrate } from "../../src/offline/migrate/migrate.ts";
import type { VirtualPlatform } from "../../src/platform/virtual/index.ts";
import { memberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { startMember } from "../../src/server/start-member.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { checkDatabase } from "../../src/storage/bbolt/check.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { dumpSha256, hashKv, propose, put } from "../support/member.ts";
import { overwrite } from "../support/overwritten-wal.ts";
import { VirtualMachine } from "../support/virtual-machine.ts";

const database = "/data/member/snap/db";
// A Raft snapshot makes the database's directory entry durable. Before the first one, the WAL alone would suffice.
const config = memberConfig({
  dataDir: "/data",
  backendBatchIntervalMs: 20,
  compactionBatchLimit: 10,
  snapshotCount: 25,
});
const puts = 60;
/** The compaction test compacts at this revision. Later revisions are never affected. */
const compacted = 35;

async function startReady(platform: VirtualPlatform): Promise<Member> {
  const member = await startMember(config, platform);
  await member.whenReady();
  return member;
}

/** The data that is compared before and after a crash. */
interface Facts {
  readonly revision: number;
  /** The SHA-256 of all pairs at `revision`. */
  readonly pairs: string;
  /** HashKV at `revision`; it depends on the compacted revision. */
  readonly hash: number;
}

function factsOf(member: Member, revision: number): Facts {
  return { revision, pairs: dumpSha256(member, revision).sha256, hash: hashKv(member, revision).hash };
}

async function fill(platform: VirtualPlatform): Promise<Facts> {
  const member = await startReady(platform);
  for (let number = 0; number < puts; number++) await put(member, `key-${number % 7}`, `value-${number}`.repeat(40));
  const facts = factsOf(member, member.store.currentRevision);
  await member.stop();
  return facts;
}

interface Maintenance {
  readonly name: string;
  /** Corrupts the files, so that the task is necessary. */
  damage?(platform: VirtualPlatform): void;
  /** Runs on a data directory that is not in use. It must be repeatable. */
  work(platform: VirtualPlatform): Promise<void>;
  /** The minimum number of disk operations; guards against the loop ending early. */
  readonly operationsMin: number;
}

async function withBackend(platform: VirtualPlatform, action: (backend: Backend) => Promise<void>): Promise<void> {
  const backend = await Backend.open(platform.disk, platform.clock, platform.log, database);
  await action(backend);
  await backend.close();
}

/** A start and a shutdown alone have many disk operations, so their number does not prove a defragmentation. */
async function defragment({ disk }: VirtualPlatform, backend: Backend): Promise<void> {
  const oldFile = disk.drive.find(database);
  await backend.defragment();
  expect(disk.drive.find(database) !== oldFile, "the database file was replaced").toBe(true);
}

const maintenance: Maintenance[] = [
  {
    name: "compaction",
    operationsMin: 20,
    async work(platform) {
      const member = await startReady(platform);
      const request = CompactionRequest.encode({ revision: BigInt(compacted), physical: true }).finish();
      if (member.store.compactRevision < compacted) await propose(member, "compaction", request);
      while (member.store.pendingCompactions > 0) {
        await new Promise<void>((resolve) => platform.clock.setTimer(resolve, 10));
      }
      expect(member.store.compactRevision).toBe(compacted);
      expect(member.backend.getRow(2, 0)).toBeUndefined();
      await member.stop();
    },
  },
  {
    name: "defragmentation of a running member",
    operationsMin: 20,
    async work(platform) {
      const member = await startReady(platform);
      const defragmented = defragment(platform, member.backend);
      // The values are not checked, because the facts cover only earlier revisions.
      const writes = Array.from({ length: 5 }, (_, number) => put(member, `during-${number}`, "x"));
      await Promise.all([defragmented, ...writes]);
      await member.stop();
    },
  },
  {
    name: "defragmentation of a stopped member",
    operationsMin: 8,
    work: (platform) => withBackend(platform, (backend) => defragment(platform, backend)),
  },
  {
    name: "migration to 3.5",
    operationsMin: 3,
    async work(platform) {
      const { disk, log } = platform;
      await withBackend(platform, (backend) =>
        migrate({ backend, disk, log, walDir: "/data/member/wal" }, parseTarget("3.5"), false),
      );
    },
  },
  {
    name: "repair of an overwritten WAL",
    operationsMin: 12,
    damage({ disk }) {
      const segment = "/data/member/wal/0000000000000000-0000000000000000.wal";
      overwrite(disk, segment, { fate: "repeated" }, { fate: "placed", records: 6 });
    },
    async work(platform) {
      const member = await startReady(platform);
      await member.stop();
      const names = platform.disk.list("/data/member/wal").toSorted();
      expect(names).toEqual([expect.stringMatching(/wal\.broken$/), expect.stringMatching(/^0{15}1-.*wal$/)]);
    },
  },
];

/** Checks every page of the database file, before a restart could repair it. */
function expectValidDatabase({ disk }: VirtualPlatform, what: string): void {
  const db = BoltDb.open(disk, database, { readOnly: true });
  expect(checkDatabase(db), what).toEqual([]);
  db.close();
}

/** Runs the task without a crash, and returns the facts before and after it. */
async function runWithoutCrash(maintenance: Maintenance): Promise<{ before: Facts; after: Facts }> {
  const machine = new VirtualMachine(0);
  const before = await machine.scheduler.run(fill(machine.boot()));
  maintenance.damage?.(machine.boot());
  await machine.scheduler.run(maintenance.work(machine.boot()));
  const member = await machine.scheduler.run(startReady(machine.boot()));
  return { before, after: factsOf(member, before.revision) };
}

test.each(maintenance)(
  "$name: a power failure at any disk operation leaves the old or the new state",
  async (maintenance) => {
    const { before, after } = await runWithoutCrash(maintenance);
    const seen = new Set<number>();
    let operation = 1;
    for (; ; operation++) {
      const machine = new VirtualMachine(operation);
      await machine.scheduler.run(fill(machine.boot()));
      maintenance.damage?.(machine.boot());
      const platform = machine.boot();
      if (!(await machine.crashDuring(platform, operation, () => maintenance.work(platform)))) break;
      const what = `power failed at operation ${operation}`;
      expectValidDatabase(machine.boot(), what);
      const member = await machine.scheduler.run(startReady(machine.boot()));
      const found = factsOf(member, before.revision);
      expect([before, after], what).toContainEqual(found);
      seen.add(found.hash);
      await machine.scheduler.run(member.stop());
      // Repeat the task to completion.
      await machine.scheduler.run(maintenance.work(machine.boot()));
      const again = await machine.scheduler.run(startReady(machine.boot()));
      expect(factsOf(again, before.revision), what).toEqual(after);
      await machine.scheduler.run(again.stop());
    }
    expect(operation).toBeGreaterThan(maintenance.operationsMin);
    expect(seen).toEqual(new Set([before.hash, after.hash]));
  },
  240_000,
);

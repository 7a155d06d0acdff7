/** Auto-join restores a backup inside the member's process, which must respond to its liveness probe meanwhile. */
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterEach, expect, test } from "vitest";
import { MemberBackup } from "../../src/backup/continuous/member-backup.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { getJson, putJson } from "../../src/backup/store/transfer.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { materialize } from "../../src/offline/restore/materialize.ts";
import { planRestore } from "../../src/offline/restore/restore-plan.ts";
import { slicerOf } from "../../src/platform/slicer.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const keys = 400;

let fleet: VirtualFleet;
afterEach(() => fleet.close());

/** A repository with one base, followed by a compaction if requested. */
async function backUp(compacts: boolean): Promise<DirectoryStore> {
  fleet = await VirtualFleet.bootstrap(1);
  const member = memberOf(fleet, "m1");
  const { platform } = member;
  for (let number = 0; number < keys; number++) await fleet.run(put(member, `key-${number}`, "x".repeat(50_000)));
  const location = { kind: "directory", path: "/repository" } as const;
  const retention = { count: 0, ageMs: 0 };
  const settings = { location, intervalMs: 1_000, baseIntervalMs: 3_600_000, retention, recipientSources: [] };
  const backup = new MemberBackup(settings, member, {
    store: new DirectoryStore(platform, location.path),
    compress: (bytes) => Promise.resolve(gzipSync(bytes)),
    recipients: () => Promise.resolve([]),
    tool: {
      verify: (path, scratch) => drill(platform, path, join(scratch, "drill")),
      encrypt: () => Promise.reject(new Error("there is no recipient")),
    },
    verifyNewest: () => Promise.resolve(),
  });
  backup.start();
  await fleet.advance(5_000);
  const compaction = CompactionRequest.encode({ revision: BigInt(keys), physical: false }).finish();
  if (compacts) await fleet.run(propose(member, "compaction", compaction));
  await fleet.run(put(member, "last", "x"));
  await fleet.run(backup.stop());
  return new DirectoryStore(platform, location.path);
}

test.each([
  { what: "loads the key index", compacts: false, isRecordCorrupt: false },
  { what: "replays a compaction", compacts: true, isRecordCorrupt: false },
  { what: "hashes a base that its record does not confirm", compacts: false, isRecordCorrupt: true },
])("a restore $what in slices", async ({ compacts, isRecordCorrupt }) => {
  const store = await backUp(compacts);
  const repository = { store, identities: [] };
  const plan = await fleet.run(planRestore(repository, { kind: "latest" }));
  const recordKey = `${plan.base.key}.json`;
  const record = (await fleet.run(getJson(store, recordKey))) as object;
  if (isRecordCorrupt) await fleet.run(putJson(store, recordKey, { ...record, sha256: "0".repeat(64) }));
  const platform = fleet.outside();
  const { disk, clock } = platform;
  slicerOf(clock).meter.unitsPerStep = 16;
  const reads = { inIteration: 0, max: 0 };
  disk.onBlockingRead = () => {
    if (reads.inIteration === 0) clock.nextIteration(() => (reads.inIteration = 0));
    reads.max = Math.max(reads.max, ++reads.inIteration);
  };
  const warnings: string[] = [];
  const options = { path: "/db", onWarning: (warning: string) => warnings.push(warning) };
  const { revision } = await fleet.run(materialize(platform, repository, plan, options));
  expect(revision).toBe(keys + 2);
  expect(warnings).toHaveLength(Number(isRecordCorrupt));
  expect(reads.max).toBeLessThan(10);
});

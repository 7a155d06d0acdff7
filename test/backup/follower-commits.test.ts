/**
 * Guarantee 2 of decision 0023, in virtual time: a follower uploads exactly the committed entries. The member is scripted. It
 * reports an entry as applied while its WAL still holds the one that a new leader overwrites, as etcd may. The entries grant
 * leases, so no comparison of keys would notice a wrong one.
 */
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { type Undo, wrap } from "../../sim/world/wrap.ts";
import { ContinuousBackup } from "../../src/backup/continuous/continuous-backup.ts";
import { FollowedMember } from "../../src/backup/follow/followed-member.ts";
import type { MemberEndpoint, MemberStatus } from "../../src/backup/follow/member-endpoint.ts";
import { MemberReserve } from "../../src/backup/follow/member-reserve.ts";
import { MemberWal } from "../../src/backup/follow/member-wal.ts";
import { Replica } from "../../src/backup/follow/replica.ts";
import { WorkDirectory } from "../../src/backup/follow/work-directory.ts";
import { downloadSegment, openSegment } from "../../src/backup/repository/read-segment.ts";
import { listSegments } from "../../src/backup/repository/segment-listing.ts";
import { listTimelineIds } from "../../src/backup/repository/timeline.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { promised } from "../../src/base/promised.ts";
import type { Platform } from "../../src/platform/platform.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { CommittedReader } from "../../src/storage/wal/committed-reader.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { LeaseGrantRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { encodeRaftRequest } from "../../src/wire/hot/raft-request.ts";
import { type Entry, EntryType } from "../../src/wire/raft/types.ts";
import { fullOr } from "../support/counts.ts";
import { VirtualMachine } from "../support/virtual-machine.ts";

const identity = { memberId: 1n, clusterId: 2n };
const seeds = Array.from({ length: fullOr(30, 5) }, (_, at) => at + 1);

class ScriptedMember {
  /** The Raft log in memory; the entry at index 1 comes first. */
  readonly log: Entry[] = [];
  commit = 0;
  overwrites = 0;
  readonly #wal: Wal;
  readonly #random: SeededRandom;
  #term = 1;
  #unsaved: Entry[] = [];

  constructor(wal: Wal, random: SeededRandom) {
    this.#wal = wal;
    this.#random = random;
  }

  readonly endpoint = {
    status: (): Promise<MemberStatus> =>
      Promise.resolve({
        ...identity,
        leaderId: 3n,
        appliedIndex: this.commit,
        commitIndex: this.commit,
        revision: 1,
        databaseBytes: 0,
        corruptAlarm: undefined,
      }),
    members: () => Promise.resolve({ members: [{ ID: 1n, peerURLs: [] }], term: this.log[this.commit - 1].term }),
    readKey: () => Promise.resolve({ pair: undefined, currentRevision: 1 }),
  } as unknown as MemberEndpoint;

  /** Receives entries, possibly from a new leader, and learns of a commit. */
  receive(): void {
    const random = this.#random;
    if (this.log.length > this.commit && random.below(2) === 0) {
      this.log.length = this.commit + random.below(this.log.length - this.commit);
      this.#term++;
      this.overwrites++;
    }
    for (let count = 1 + random.below(4); count > 0; count--) this.#append();
    this.commit = Math.max(1, this.commit + random.below(this.log.length - this.commit + 1));
  }

  async save(): Promise<void> {
    const [state, entries] = [{ term: this.#term, vote: 3n, commit: this.commit }, this.#unsaved.splice(0)];
    await promised((done) => this.#wal.save(state, entries, true, done));
  }

  #append(): void {
    const id = BigInt(this.#random.uint32() + 1);
    const request = LeaseGrantRequest.encode({ ID: id, TTL: 60n }).finish();
    const data = encodeRaftRequest("leaseGrant", request, { id, username: "", authRevision: 0n });
    const entry = { type: EntryType.Normal, term: this.#term, index: this.log.length + 1, data };
    this.log.push(entry);
    this.#unsaved.push(entry);
  }
}

function describe({ index, term, data }: Entry): string {
  return `${index}@${term} ${Buffer.from(data).toString("hex")}`;
}

async function uploadedEntries(store: DirectoryStore): Promise<string[]> {
  const repository = { store, identities: [] };
  const entries: Entry[] = [];
  for (const timeline of await listTimelineIds(store))
    for await (const segment of listSegments(store, timeline, 1))
      entries.push(
        ...(await openSegment(repository, timeline, segment, await downloadSegment(repository, segment))).entries,
      );
  return entries.map(describe);
}

async function follow(platform: Platform, seed: number): Promise<{ uploaded: string[]; committed: string[] }> {
  const { disk, clock, log } = platform;
  const wal = await Wal.create(disk, "/data/wal", new Uint8Array(1), { clock, log, segmentSize: 4096 });
  const scripted = new ScriptedMember(wal, new SeededRandom(seed));
  disk.makeDirectory("/follower");
  const replica = await Replica.open(platform, "/follower/replica.db");
  await replica.begin(undefined);
  const noBase = (): Promise<never> => Promise.reject(new Error("this test takes no base"));
  const parts = { platform, identity, replica, dataDir: "/data", endpoint: scripted.endpoint };
  const reserve = new MemberReserve(platform, { dataDir: "/data", walDir: "/data/wal" });
  const member = new FollowedMember(
    {
      ...parts,
      connect: () => Promise.reject(new Error("this test has no peers")),
      wal: new MemberWal(disk, "/data/wal"),
      work: new WorkDirectory({
        ...parts,
        reserve,
        workDir: "/follower",
        repositoryDir: undefined,
        isEncrypted: false,
      }),
      tool: { verify: noBase, encrypt: noBase },
    },
    true,
  );
  const location = { kind: "directory", path: "/repository" } as const;
  const store = new DirectoryStore(platform, location.path);
  const backup = new ContinuousBackup(
    { location, intervalMs: 100, baseIntervalMs: 3_600_000, retention: { count: 0, ageMs: 0 }, recipientSources: [] },
    member,
    {
      store,
      compress: (bytes) => Promise.resolve(gzipSync(bytes)),
      recipients: () => Promise.resolve([]),
      verifyNewest: noBase,
    },
  );
  const poll = async (): Promise<void> => {
    await member.poll();
    await sleep(clock, 300);
  };
  for (let round = 0; round < 40; round++) {
    scripted.receive();
    if (round > 0) await poll();
    await scripted.save();
    await poll();
    if (round === 0) backup.start();
    await sleep(clock, 1_000);
  }
  expect(scripted.overwrites).toBeGreaterThan(0);
  // The last commit never reaches the WAL.
  scripted.commit = scripted.log.length;
  await poll();
  await backup.stop();
  const uploaded = await uploadedEntries(store);
  return { uploaded, committed: scripted.log.slice(Number.parseInt(uploaded[0]) - 1).map(describe) };
}

function run(seed: number): ReturnType<typeof follow> {
  const machine = new VirtualMachine(seed);
  return machine.scheduler.run(follow(machine.boot(), seed));
}

test.each(seeds)("the repository holds the committed entries and no others, seed %d", async (seed) => {
  const { uploaded, committed } = await run(seed);
  expect(uploaded.length).toBeGreaterThan(40);
  expect(uploaded).toEqual(committed);
});

/** Trusts the member's index, whichever term the entry in the WAL has. */
function ignoreTerms(): Undo {
  return wrap(
    CommittedReader.prototype,
    "follow",
    async function (this: CommittedReader, original, from, bytesMax, committed) {
      for (let term = committed?.term ?? 0; committed !== undefined && term > 1; term--)
        await original.call(this, from, bytesMax, { index: committed.index, term: term - 1 });
      return original.call(this, from, bytesMax, committed);
    },
  );
}

test("mutation: a follower that ignores terms uploads an uncommitted entry", async () => {
  onTestFinished(ignoreTerms());
  const { uploaded, committed } = await run(seeds[0]);
  expect(uploaded.filter((entry) => !committed.includes(entry))).not.toEqual([]);
});

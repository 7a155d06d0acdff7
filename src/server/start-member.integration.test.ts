import { cpSync, existsSync, mkdirSync, readdirSync, writeFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { runToCompletion } from "../base/steps.ts";
import { createEmptyWal } from "../../test/support/empty-wal.ts";
import { eventually } from "../../test/support/eventually.ts";
import { removeDirectory, temporaryDirectory } from "../../test/support/fixture.ts";
import {
  get,
  hashKv,
  propose,
  put,
  putRequest,
  readIndex,
  startReadyMember,
  testPlatform,
} from "../../test/support/member.ts";
import { AlarmType } from "../alarm/alarm-store.ts";
import type { Disk } from "../platform/disk.ts";
import { slicerOf } from "../platform/slicer.ts";
import { CompactionRequest, LeaseGrantRequest, LeaseRevokeRequest } from "../wire/gen/etcdserverpb/rpc.ts";
import type { CompactionResult } from "./contract/apply-result.ts";
import { memberConfig, type MemberConfig } from "./contract/config.ts";
import type { Member } from "./contract/member.ts";
import { startMember } from "./start-member.ts";
import { writeThenSync } from "../platform/write-then-sync.ts";

const directories: string[] = [];
const running: Member[] = [];

afterEach(async () => {
  for (const member of running.splice(0)) await member.stop();
  for (const directory of directories.splice(0)) removeDirectory(directory);
});

function dataDir(): string {
  const directory = temporaryDirectory();
  directories.push(directory);
  return join(directory, "data");
}

async function start(config: Partial<MemberConfig> & { dataDir: string }): Promise<Member> {
  const member = await startReadyMember(config);
  running.push(member);
  return member;
}

/** Copies the data directory as a killed process would leave it, without anything that was not yet written. */
function crashCopy(directory: string): string {
  const copy = dataDir();
  cpSync(directory, copy, { recursive: true });
  return copy;
}

/** Lets a test pause, resume or fail the fsyncs of files whose path contains `part`. */
function holdSyncs(
  disk: Disk,
  part: string,
): {
  hold: () => void;
  whenHeld: () => Promise<void>;
  release: () => void;
  fail: (error: Error) => void;
} {
  let gate: PromiseWithResolvers | undefined;
  let reached = promiseWithResolvers();
  const open = disk.open.bind(disk);
  disk.open = (path, ...rest) => {
    const file = open(path, ...rest);
    if (!path.includes(part)) return file;
    // The WAL thread, which other tests in this process may have started, would bypass the gate.
    file.writeDurably = (write) => writeThenSync(file, write, () => 0);
    const datasync = file.datasync.bind(file);
    file.datasync = async () => {
      if (gate !== undefined) {
        reached.resolve();
        await gate.promise;
      }
      await datasync();
    };
    return file;
  };
  return {
    hold: () => {
      gate = promiseWithResolvers();
      reached = promiseWithResolvers();
    },
    whenHeld: () => reached.promise,
    release: () => {
      gate?.resolve();
      gate = undefined;
    },
    fail: (error) => gate?.reject(error),
  };
}

interface PromiseWithResolvers {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

function promiseWithResolvers(): PromiseWithResolvers {
  let resolve!: () => void;
  let reject!: (error: Error) => void;
  const promise = new Promise<void>((onResolve, onReject) => {
    resolve = onResolve;
    reject = onReject;
  });
  return { promise, resolve, reject };
}

describe("a new member", () => {
  test("becomes the leader, publishes its attributes, and sets the cluster version", async () => {
    const member = await start({ dataDir: dataDir(), name: "default" });
    expect(member.raft.isLeader).toBe(true);
    expect(member.raft.term).toBe(2);
    expect(member.membership.members()).toEqual([
      {
        id: member.memberId,
        peerUrls: ["http://localhost:2380"],
        isLearner: false,
        name: "default",
        clientUrls: ["http://localhost:2379"],
      },
    ]);
    // etcd derives this id from the default flags.
    expect(member.memberId.toString(16)).toBe("8e9e05c52164694d");
    expect(member.clusterId.toString(16)).toBe("cdf818194e3a8c32");
    await expect
      .poll(() => member.membership.clusterVersion, { timeout: 60_000 })
      .toEqual({ major: 3, minor: 6, patch: 0 });
  });

  test("bootstraps a 3.7 cluster with --quorate-etcd-version, and stays at 3.7 after a restart without the flag", async () => {
    const options = { dataDir: dataDir(), requestedVersion: { major: 3, minor: 7, patch: 0 } };
    const initial = await start(options);
    const versionsOf = ({ membership, serverVersion, storageVersion }: Member): unknown => [
      membership.clusterVersion?.minor,
      serverVersion.slice(0, 4),
      storageVersion,
    ];
    await expect.poll(() => versionsOf(initial), { timeout: 60_000 }).toEqual([7, "3.7.", "3.7.0"]);
    const restarted = await start({ dataDir: crashCopy(options.dataDir) });
    await expect.poll(() => versionsOf(restarted), { timeout: 60_000 }).toEqual([7, "3.7.", "3.7.0"]);
  });

  test("applies proposals in order, and reads see them", async () => {
    const member = await start({ dataDir: dataDir() });
    const results = await Promise.all(["1", "2", "3"].map((value) => put(member, "k", value)));
    expect(results.map((result) => result.kind === "put" && result.revision)).toEqual([2, 3, 4]);
    await readIndex(member);
    expect(get(member, "k")).toBe("3");
  });
});

test("a start builds the index in one pass, over several event loop iterations", async () => {
  const directory = dataDir();
  const first = await startReadyMember({ dataDir: directory });
  await Promise.all(Array.from({ length: 60 }, (_, at) => put(first, `k${at}`, "v".repeat(200_000))));
  await first.stop();
  const platform = testPlatform();
  const steps = new Map<string, number>();
  slicerOf(platform.clock).onStep = (operation) => steps.set(operation, (steps.get(operation) ?? 0) + 1);
  running.push(await startReadyMember({ dataDir: directory }, platform));
  // A step reads at most 1 MiB of the file, or 2 MiB of rows. The rows are not read again after the opening.
  expect(steps.get("database open")).toBeGreaterThan(10);
  expect(steps.get("state loading")).toBeLessThan(5);
});

describe("while the disk hangs", () => {
  test("reads are served, and a write that is not durable is neither acknowledged nor visible", async () => {
    const platform = testPlatform();
    const disk = holdSyncs(platform.disk, "wal");
    const member = await startReadyMember({ dataDir: dataDir() }, platform);
    running.push(member);
    await put(member, "k", "before");
    disk.hold();
    let isAcknowledged = false;
    const hanging = put(member, "k", "after").then(() => (isAcknowledged = true));
    await disk.whenHeld();
    for (let read = 0; read < 3; read++) await readIndex(member);
    expect(get(member, "k")).toBe("before");
    expect(isAcknowledged).toBe(false);
    disk.release();
    await hanging;
    expect(get(member, "k")).toBe("after");
  });

  test("a failing disk stops the member, and the waiting request is not acknowledged", async () => {
    const platform = testPlatform([]);
    const disk = holdSyncs(platform.disk, "wal");
    const member = await startReadyMember({ dataDir: dataDir() }, platform);
    running.push(member);
    const failed = new Promise<Error>((resolve) => (member.lifecycle.onFatal = resolve));
    disk.hold();
    const lost = put(member, "k", "v");
    await disk.whenHeld();
    disk.fail(new Error("EIO"));
    await expect(lost).rejects.toMatchObject({ reason: "stopped" });
    expect((await failed).message).toBe("EIO");
    await expect(put(member, "k", "v")).rejects.toMatchObject({ reason: "stopped" });
  });
});

describe("after a restart", () => {
  test("a stopped member keeps its identity and data", async () => {
    const directory = dataDir();
    const first = await start({ dataDir: directory });
    for (let index = 0; index < 50; index++) await put(first, `key${index % 7}`, `value${index}`);
    const hash = hashKv(first, 0);
    const { memberId, clusterId } = first;
    await first.stop();
    const second = await start({ dataDir: directory });
    expect(hashKv(second, 0)).toEqual(hash);
    expect([second.memberId, second.clusterId]).toEqual([memberId, clusterId]);
    expect(second.store.currentRevision).toBe(51);
    await put(second, "more", "1");
    expect(second.store.currentRevision).toBe(52);
  });

  test("a member starts with more entries to replay than the apply gap limit for clients", async () => {
    const directory = dataDir();
    const killed = await start({ dataDir: directory, backendBatchIntervalMs: 3_600_000, backendBatchLimit: 1_000_000 });
    const entries = 6_000;
    for (let index = 0; index < entries; index += 500) {
      await Promise.all(Array.from({ length: 500 }, (_, at) => put(killed, `key${at}`, `value${index}`)));
    }
    const reopened = await start({ dataDir: crashCopy(directory) });
    expect(reopened.store.currentRevision).toBe(entries + 1);
  });

  test("a killed member has lost nothing that was acknowledged", async () => {
    const directory = dataDir();
    // The backend almost never commits, so everything must be replayed from the WAL.
    const killed = await start({ dataDir: directory, backendBatchIntervalMs: 3_600_000, backendBatchLimit: 1_000_000 });
    await propose(killed, "leaseGrant", LeaseGrantRequest.encode({ ID: 77n, TTL: 500n }).finish());
    for (let index = 0; index < 100; index++) await put(killed, `key${index % 9}`, `value${index}`);
    await propose(killed, "put", putRequest("leased", "x", { lease: 77n }));
    const hash = hashKv(killed, 0);
    const copied = crashCopy(directory);
    const reopened = await start({ dataDir: copied });
    expect(hashKv(reopened, 0)).toEqual(hash);
    expect(runToCompletion(reopened.lessor.keysOf(77n)).map((key) => Buffer.from(key).toString())).toEqual(["leased"]);
  });

  test("replayed entries from the previous run do not complete new proposals", async () => {
    const directory = dataDir();
    const killed = await start({ dataDir: directory, backendBatchIntervalMs: 3_600_000 });
    await put(killed, "a", "1");
    const reopened = await start({ dataDir: crashCopy(directory) });
    const results = await Promise.all([put(reopened, "b", "1"), put(reopened, "b", "2")]);
    expect(results.map((result) => result.kind === "put" && result.revision)).toEqual([3, 4]);
  });
});

describe("raft snapshots", () => {
  test("are saved periodically, and a restart recovers from them", async () => {
    const directory = dataDir();
    const config = { dataDir: directory, snapshotCount: 20, snapshotCatchUpEntries: 5 };
    const first = await start(config);
    for (let index = 0; index < 100; index++) await put(first, `key${index}`, "value");
    const hash = hashKv(first, 0);
    await first.stop();
    expect(first.counters.snapshotsSaved).toBeGreaterThan(1);
    const snapshots = readdirSync(join(directory, "member", "snap")).filter((name) => name.endsWith(".snap"));
    expect(snapshots).toHaveLength(first.counters.snapshotsSaved);
    const second = await start(config);
    expect(hashKv(second, 0)).toEqual(hash);
    expect(second.membership.members()).toEqual(first.membership.members());
  });

  test("a member starts without the .snap files, which etcd 3.8 does not write", async () => {
    const directory = dataDir();
    const config = { dataDir: directory, snapshotCount: 20, snapshotCatchUpEntries: 5 };
    const first = await start(config);
    for (let index = 0; index < 100; index++) await put(first, `key${index}`, "value");
    const hash = hashKv(first, 0);
    await first.stop();
    const folder = join(directory, "member", "snap");
    const files = readdirSync(folder).filter((name) => name.endsWith(".snap"));
    expect(files.length).toBeGreaterThan(0);
    for (const name of files) rmSync(join(folder, name));
    const second = await start(config);
    expect(hashKv(second, 0)).toEqual(hash);
    expect(second.membership.members()).toEqual(first.membership.members());
    await put(second, "more", "value");
  });
});

describe("limits", () => {
  test("a request that is too large is rejected and changes nothing", async () => {
    const member = await start({ dataDir: dataDir(), maxRequestBytes: 1_000 });
    const revision = member.store.currentRevision;
    await expect(put(member, "k", "x".repeat(1_000))).rejects.toMatchObject({ reason: "requestTooLarge" });
    expect(member.store.currentRevision).toBe(revision);
    await put(member, "k", "x".repeat(500));
  });

  test("a write that exceeds the quota raises the alarm through Raft before its response", async () => {
    const member = await start({ dataDir: dataDir(), quotaBackendBytes: 1 });
    await expect(put(member, "k", "v")).rejects.toMatchObject({ reason: "noSpace" });
    expect(member.alarms.list()).toEqual([{ memberId: member.memberId, alarm: AlarmType.NoSpace }]);
    await expect(put(member, "k", "v")).rejects.toMatchObject({ reason: "noSpace" });
    // The first put entered the log before the alarm, so it was applied. The second was not.
    expect(member.store.currentRevision).toBe(2);
  });

  test("a stopped member rejects requests, and stop is idempotent", async () => {
    const member = await start({ dataDir: dataDir() });
    await Promise.all([member.stop(), member.stop()]);
    await expect(put(member, "k", "v")).rejects.toMatchObject({ reason: "stopped" });
    await expect(readIndex(member)).rejects.toMatchObject({ reason: "stopped" });
  });

  test("shutdown waits for accepted proposals", async () => {
    const member = await start({ dataDir: dataDir() });
    const accepted = Array.from({ length: 50 }, (_, index) => put(member, `k${index}`, "v"));
    await member.stop();
    const outcomes = await Promise.allSettled(accepted);
    expect(outcomes.every((outcome) => outcome.status === "fulfilled")).toBe(true);
  });
});

describe("compaction", () => {
  test("deletes the rows in the background", async () => {
    const member = await start({ dataDir: dataDir(), compactionSleepIntervalMs: 1 });
    for (let index = 0; index < 30; index++) await put(member, "k", `${index}`);
    const request = CompactionRequest.encode({ revision: 20n, physical: true }).finish();
    const result = (await propose(member, "compaction", request)) as CompactionResult;
    expect(member.store.compactRevision).toBe(20);
    await new Promise<void>((resolve) => result.whenPhysicallyDone(resolve));
    expect(member.backend.getRow(10, 0)).toBeUndefined();
    expect(member.backend.getRow(25, 0)).toBeDefined();
    await expect(propose(member, "compaction", request)).rejects.toMatchObject({ reason: "compacted" });
  });
});

describe("leases", () => {
  test("expire and delete their keys", async () => {
    const member = await start({ dataDir: dataDir(), electionTimeoutMs: 500, heartbeatIntervalMs: 50 });
    await propose(member, "leaseGrant", LeaseGrantRequest.encode({ ID: 9n, TTL: 1n }).finish());
    await propose(member, "put", putRequest("leased", "x", { lease: 9n }));
    await eventually("the lease is revoked", () => member.lessor.lookup(9n) === undefined);
    expect(get(member, "leased")).toBeUndefined();
    expect(member.counters.leaseExpired).toBe(1);
  });

  test("are renewed without an entry in the log", async () => {
    const member = await start({ dataDir: dataDir() });
    await propose(member, "leaseGrant", LeaseGrantRequest.encode({ ID: 9n, TTL: 100n }).finish());
    const index = member.raft.commitIndex;
    const renew = (id: bigint): Promise<number | string> =>
      new Promise((resolve) => member.renewLease(id, (error, ttl) => resolve(error?.reason ?? ttl)));
    expect(await renew(9n)).toBe(100);
    expect(await renew(10n)).toBe("leaseNotFound");
    expect(member.raft.commitIndex).toBe(index);
    await propose(member, "leaseRevoke", LeaseRevokeRequest.encode({ ID: 9n }).finish());
    expect(await renew(9n)).toBe("leaseNotFound");
  });
});

describe("an incomplete data directory", () => {
  const tryStart = (config: Partial<MemberConfig> & { dataDir: string }): Promise<Member> =>
    startMember(memberConfig(config), testPlatform([]));

  test("is rejected if it has a database but no WAL", async () => {
    const directory = dataDir();
    const member = await start({ dataDir: directory });
    await put(member, "k", "v");
    await member.stop();
    removeDirectory(join(directory, "member", "wal"));
    await expect(tryStart({ dataDir: directory })).rejects.toThrow(/holds data of a member but there is no WAL/);
    expect(existsSync(join(directory, "member", "wal"))).toBe(false);
  });

  test("is rejected if it belongs to a v2 proxy or is a file", async () => {
    const directory = dataDir();
    mkdirSync(join(directory, "proxy"), { recursive: true });
    await expect(tryStart({ dataDir: directory })).rejects.toThrow("v2 http proxy has already been deprecated");
    const file = dataDir();
    writeFileSync(file, "");
    await expect(tryStart({ dataDir: file })).rejects.toThrow(/cannot access data directory/);
  });

  test("cannot join a cluster if no peer returns the member list", async () => {
    const initialCluster = [
      { name: "default", peerUrls: ["http://localhost:2380"] },
      { name: "other", peerUrls: ["http://127.0.0.1:1"] },
    ];
    await expect(tryStart({ dataDir: dataDir(), initialCluster, initialClusterState: "existing" })).rejects.toThrow(
      "cannot fetch cluster info from peer urls: could not retrieve cluster information",
    );
  });

  test("is bootstrapped again if the first start ended before the WAL had an entry", async () => {
    const directory = dataDir();
    const member = await start({ dataDir: directory });
    await member.stop();
    const fresh = dataDir();
    mkdirSync(join(fresh, "member"), { recursive: true, mode: 0o700 });
    await createEmptyWal(join(fresh, "member", "wal"), member);
    const bootstrapped = await start({ dataDir: fresh });
    expect(bootstrapped.memberId).toBe(member.memberId);
    await put(bootstrapped, "k", "v");
  });
});

/**
 * The backup follower and its child processes leave little unwritten data in the page cache, because an fsync of etcd's WAL would wait
 * for it. The device holds only the follower's files, so that all bytes that reach it are theirs.
 */
import { randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect, onTestFinished, test } from "vitest";
import { FollowedCluster } from "../interop/follower/followed-cluster.ts";
import { patiently } from "../interop/follower/follower-process.ts";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { ThrottledDisk } from "../support/throttled-disk.ts";

const mebibyte = 1 << 20;
const databaseMebibytes = 40;

/** Estimates the bytes that files have and the device has not received. */
class Backlog {
  bytesMax = 0;
  /** The most that each file has held, by its inode and birth. */
  readonly sizes = new Map<string, number>();
  #bytes = 0;
  #writtenBytes = 0;

  sample(directory: string, disk: ThrottledDisk): void {
    for (const name of readdirSync(directory, { recursive: true, encoding: "utf8" })) {
      const status = statSync(join(directory, name), { throwIfNoEntry: false });
      if (status === undefined) continue;
      const id = `${status.ino} ${status.birthtimeMs}`;
      const [before, now] = [this.sizes.get(id) ?? 0, 512 * status.blocks];
      this.sizes.set(id, Math.max(before, now));
      this.#bytes += Math.max(0, now - before);
    }
    const { writtenBytes } = disk;
    this.#bytes = Math.max(0, this.#bytes - (writtenBytes - this.#writtenBytes));
    this.#writtenBytes = writtenBytes;
    this.bytesMax = Math.max(this.bytesMax, this.#bytes);
  }
}

// The replica, and two bases with their downloads. Each has an encrypted copy, or else the second is replayed from the first.
test.each([
  { isEncrypted: true, copies: 7 },
  { isEncrypted: false, copies: 6 },
])("$copies copies reach the disk in small steps, encrypted: $isEncrypted", async ({ isEncrypted, copies }) => {
  const site = await FollowedCluster.start(requireUpstreamEtcd("3.7").etcd, 1);
  const [member] = site.cluster.members;
  const write = (key: string, size: number) => member.withClient((client) => put(client, key, randomBytes(size)));
  for (let at = 0; at < databaseMebibytes; at++) await write(`large/${at}`, mebibyte);
  const volume = `${member.dataDir}-follower`;
  const recipients = isEncrypted ? [`--recipient=${await identityToRecipient(await generateIdentity())}`] : [];
  const follower = await site.planFollower(member, [`--dir=${volume}/repository`, "--base-interval=1s", ...recipients]);
  expect(dirname(follower.workDir)).toBe(volume);
  const disk = await ThrottledDisk.mount(volume);
  onTestFinished(async () => {
    await disk.limit(0);
    await follower.end("SIGKILL");
    disk.remove();
  });
  await disk.limit(16e6);
  const backlog = new Backlog();
  const sampleUntil = (what: string, isDone: () => boolean): Promise<unknown> =>
    eventually(what, () => (backlog.sample(volume, disk), isDone()), { ...patiently, pauseMs: 20 });
  const largeFiles = (): number =>
    [...backlog.sizes.values()].filter((size) => size > 0.9 * databaseMebibytes * mebibyte).length;

  follower.start();
  await sampleUntil("there is a base", () => follower.count("uploaded a base") === 1);
  await write("between the bases", 1);
  await sampleUntil("all copies are written", () => follower.count("uploaded a base") === 2 && largeFiles() >= copies);
  expect(backlog.bytesMax).toBeLessThan(6 * mebibyte);
  expect(largeFiles()).toBe(copies);
});

/** Guarantee 1 of decision 0023 on a small volume that holds both etcd's files and the follower's. Mounting it needs root. */
import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { bytes, put } from "../../support/client.ts";
import { type ClusterMember, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { removeFolder, temporaryFolder } from "../../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { callOptions, FollowedCluster } from "./followed-cluster.ts";
import { patiently } from "./follower-process.ts";

const mebibyte = 1 << 20;
const canMount =
  process.getuid?.() === 0 && spawnSync("unshare", ["--mount", "mount", "-t", "tmpfs", "tmpfs", "/tmp"]).status === 0;

/** The member's data directory, the work directory and the repository are all on the volume. */
async function startOnVolume(volumeMebibytes: number, quotaMebibytes: number): Promise<FollowedCluster> {
  const { etcd } = requireUpstreamEtcd("3.7");
  const volume = temporaryFolder();
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${volumeMebibytes}m`, "tmpfs", volume]);
  onTestFinished(() => {
    execFileSync("umount", ["--lazy", volume]);
    removeFolder(volume);
  });
  const flags = [`--quota-backend-bytes=${quotaMebibytes * mebibyte}`];
  const site = new FollowedCluster(await TestCluster.plan(1, { folder: join(volume, "site"), flags }), etcd);
  await site.cluster.start(site.cluster.members[0], etcd);
  return site;
}

/** Leaves that much free. @returns a function that frees the space again. */
function fillVolume({ cluster }: FollowedCluster, freeMebibytes: number): () => void {
  const [path, { bavail, bsize }] = [join(cluster.folder, "ballast"), statfsSync(cluster.folder)];
  writeFileSync(path, Buffer.alloc(Math.floor(bavail * bsize - freeMebibytes * mebibyte)));
  return () => rmSync(path);
}

/** Incompressible values. */
function putMebibytes(member: ClusterMember, count: number): Promise<void> {
  return member.withClient(async (client) => {
    for (let at = 0; at < count; at++) await put(client, `large/${at}`, randomBytes(mebibyte));
  });
}

describe.skipIf(!canMount || upstreamEtcd("3.7") === undefined)(titleFor("3.7", "a follower on etcd's volume"), () => {
  test("lets etcd reach its quota on a volume that has little more than etcd needs", async () => {
    const site = await startOnVolume(460, 160);
    const [member] = site.cluster.members;
    const follower = await site.follow(member);
    await member.withClient(async (client) => {
      // Slow enough for the follower to store each value twice, if it would.
      const grow = (): Promise<boolean> =>
        put(client, randomBytes(8).toString("hex"), randomBytes(mebibyte)).then(
          () => false,
          (error: unknown) =>
            String(error).includes("database space exceeded") || member.process?.lines.some(isFull) === true,
        );
      await eventually("the quota is reached", grow, { ...patiently, pauseMs: 30 });
    });
    expect(member.lines.filter(isFull)).toEqual([]);
    expect(follower.log).toMatch(/failed to upload changes.*must stay free for etcd/);
    await eventually("it says why", async () => (await follower.health()).reason.includes("must stay free for etcd"));
    expect(follower.count("deleting the replica")).toBe(1);
  });

  test("leaves a defragmentation its space, gives way also to a stopped member, shrinks, and resumes", async () => {
    const site = await startOnVolume(900, 200);
    const [member] = site.cluster.members;
    await putMebibytes(member, 50);
    const follower = await site.follow(member);
    const replica = join(follower.workDir, "replica.db");
    const defragment = () => member.withClient((client) => client.call(methods.defragment, {}, callOptions));
    const databaseMebibytes = (): number => statSync(join(member.dataDir, "member", "snap", "db")).size / mebibyte;

    // The copy uses the reserve, and that is no shortage.
    let release = fillVolume(site, 128 + databaseMebibytes() + 20);
    await defragment();
    release();
    await putMebibytes(member, 1);
    await follower.caughtUp();
    expect(follower.count("deleting the replica")).toBe(0);

    await member.stop();
    release = fillVolume(site, 128 + databaseMebibytes() / 2);
    await eventually("the replica is gone", () => !existsSync(replica));
    await site.cluster.start(member, site.etcd);
    await eventually("it says why", async () => (await follower.health()).reason.includes("no space in"));
    expect(follower.count("downloading a snapshot")).toBe(1);
    release();
    await follower.caughtUp();

    await member.withClient(async (client) => {
      await client.call(methods.deleteRange, { key: bytes("large/1"), rangeEnd: bytes("large/9") }, callOptions);
      const revision = BigInt(await put(client, "before a compaction", ""));
      await client.call(methods.compact, { revision, physical: true }, callOptions);
    });
    expect(statSync(replica).size).toBeGreaterThan(50 * mebibyte);
    await defragment();
    await eventually("the replica has shrunk", () => statSync(replica).size < 10 * mebibyte, patiently);
    await putMebibytes(member, 1);
    await follower.caughtUp();
    // The new file holds the replica's position too.
    await follower.end("SIGKILL");
    writeFileSync(`${replica}.tmp.0`, "of an interrupted defragmentation");
    await putMebibytes(member, 1);
    follower.start();
    await follower.caughtUp();
    expect(follower.count("downloading a snapshot")).toBe(2);
    expect(readdirSync(follower.workDir)).not.toContain("replica.db.tmp.0");
    await site.expectRestorable(member);
  });

  test("downloads no snapshot while the member defragments, because that would block it", async () => {
    const site = await startOnVolume(600, 100);
    const [member] = site.cluster.members;
    await putMebibytes(member, 10);
    const copy = join(member.dataDir, "member", "snap", "db.tmp.1");
    writeFileSync(copy, "");
    const follower = await site.planFollower(member);
    follower.start();
    await eventually("the download has ended", () => follower.log.includes("because the member defragments"));
    rmSync(copy);
    await follower.caughtUp();
  });
});

function isFull(line: string): boolean {
  return line.includes("no space left on device");
}

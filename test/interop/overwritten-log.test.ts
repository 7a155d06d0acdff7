/** Upstream etcd starts on a WAL that an earlier quorate release overwrote, after quorate has repaired it at startup. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { testPlatform } from "../support/member.ts";
import { overwrite } from "../support/overwritten-wal.ts";
import { upstreamEtcd, releases, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { manyPuts } from "./workload.ts";

let cluster: TestCluster | undefined;

afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

describe.each(releases)("%s", (release) => {
  test.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "starts on a repaired WAL"), async () => {
    const { etcd } = requireUpstreamEtcd(release);
    cluster = await TestCluster.bootstrap([etcd, etcd, undefined]);
    const [first, , member] = cluster.members;
    const { memberId } = await member.status();
    await withClient(first.endpoint, (client) => manyPuts(client, 100));
    await member.stop();
    const directory = join(member.dataDir, "member/wal");
    const path = join(directory, readdirSync(directory).find((name) => name.endsWith(".wal")) ?? "");
    overwrite(
      testPlatform().disk,
      path,
      { fate: "repeated" },
      { fate: "placed" },
      { fate: "repeated" },
      { fate: "placed" },
    );
    // Upstream verifies the whole WAL at startup.
    await expect(cluster.start(member, etcd)).rejects.toThrow("did not become ready");

    await cluster.start(member);
    await withClient(first.endpoint, (client) => manyPuts(client, 50));
    expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
    await member.stop();
    await cluster.start(member, etcd);
    expect((await member.status()).memberId).toBe(memberId);
    expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
    await member.stop();
    // With ETCD_VERIFY, upstream verifies the WAL and the database again at shutdown.
    expect(member.lines.join("\n")).not.toContain("Verification failed");
  });
});

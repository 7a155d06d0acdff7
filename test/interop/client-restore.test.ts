/** `quorate/client` with a password while an upstream member is restored from an older snapshot, with the same cluster ID. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { connect, RestoredError } from "../../src/client/api/index.ts";
import { direct, grpcProxy } from "../client/fronts.ts";
import { enableAuth } from "../client/support.ts";
import { withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs as timeoutMs, runAsync } from "../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const fronts = { directly: direct, "through its gRPC proxy": grpcProxy(() => requireUpstreamEtcd("3.6").etcd) };

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "after a restore"), () => {
  test.each(Object.entries(fronts))("%s, a watch throws and the client logs in again", async (_, startFront) => {
    const { etcd, etcdctl, etcdutl } = requireUpstreamEtcd("3.6");
    const cluster = await TestCluster.bootstrap([etcd], ["--bcrypt-cost=4"]);
    onTestFinished(() => cluster.close());
    const [member] = cluster.members;
    await using front = await startFront(cluster);
    await withClient(member.endpoint, (raw) => enableAuth(raw, "app/"));
    const snapshot = join(cluster.folder, "old.db");
    const save = [`--endpoints=${member.endpoint}`, "--user=root:secret", "snapshot", "save", snapshot];
    expect(await runAsync(etcdctl, save)).toMatchObject({ code: 0 });

    await using client = await connect({
      endpoints: front.endpoints,
      auth: { user: "app", password: "secret" },
      timeoutMs,
    });
    await client.put("app/k", "lost");
    const watch = await client.watch("app/k", { fromRevision: 2 });
    await watch.next();
    const ended = watch.next().catch((error: unknown) => error);

    await member.kill();
    rmSync(member.dataDir, { recursive: true });
    const flags = [`--name=${member.name}`, `--initial-cluster=${member.name}=${member.peerUrl}`];
    const place = [`--data-dir=${member.dataDir}`, `--initial-advertise-peer-urls=${member.peerUrl}`];
    expect(await runAsync(etcdutl, ["snapshot", "restore", snapshot, ...flags, ...place])).toMatchObject({ code: 0 });
    await cluster.start(member, etcd);

    expect(await ended).toBeInstanceOf(RestoredError);
    expect(await client.get("app/k")).toBeUndefined();
  });
});

/** `quorate/client` in the faults that upstream's member and gRPC proxy handle differently from quorate's. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { connect, RestoredError, UnknownOutcomeError } from "../../src/client/api/index.ts";
import { methods } from "../../src/client/methods.ts";
import { direct, grpcProxy } from "../client/fronts.ts";
import { enableAuth } from "../client/support.ts";
import { withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs as timeoutMs, runAsync } from "../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const fronts = { directly: direct, "through its gRPC proxy": grpcProxy(() => requireUpstreamEtcd("3.6").etcd) };

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "quorate/client"), () => {
  test.each(Object.entries(fronts))(
    "after a restore, %s, a watch throws and the client logs in again",
    async (_, startFront) => {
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
    },
  );

  test("a watch through the proxy continues after a restart has invalidated its token", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const cluster = await TestCluster.bootstrap([etcd], ["--bcrypt-cost=4"]);
    onTestFinished(() => cluster.close());
    const [member] = cluster.members;
    await using front = await fronts["through its gRPC proxy"](cluster);
    await withClient(member.endpoint, (raw) => enableAuth(raw, "app/"));
    const auth = { user: "app", password: "secret" };
    await using client = await connect({ endpoints: front.endpoints, auth, timeoutMs });
    const watch = await client.watch("app/k");
    await client.put("app/k", "before");
    await watch.next();
    // Upstream would restore the token when it replays its WAL.
    const change = { name: "app", password: "secret" };
    await withClient(member.endpoint, (raw) => raw.call(methods.userChangePassword, change), {
      user: "root",
      password: "secret",
    });
    await member.kill();
    await cluster.start(member, etcd);
    await client.get("app/k");
    await client.put("app/k", "after");
    expect((await watch.next()).value?.value).toBe("after");
  });

  test("a write whose response is too large for the proxy has an unknown outcome", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const cluster = await TestCluster.bootstrap([etcd]);
    onTestFinished(() => cluster.close());
    await using front = await grpcProxy(() => etcd, ["--max-send-bytes=2000", "--max-recv-bytes=2000"])(cluster);
    await using client = await connect({ endpoints: front.endpoints, timeoutMs });
    for (const key of ["k1", "k2"]) await client.put(key, new Uint8Array(1500));
    await expect(client.delete({ prefix: "k" }, { previous: true })).rejects.toBeInstanceOf(UnknownOutcomeError);
  });

  test("a transaction with only comparisons needs a quorum", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const cluster = await TestCluster.bootstrap([etcd, etcd]);
    onTestFinished(() => cluster.close());
    await using client = await connect({ endpoints: cluster.members[0].endpoint, timeoutMs });
    const compare = [{ key: "k", version: 0 }];
    expect(await client.txn({ compare })).toMatchObject({ succeeded: true, results: [] });
    await cluster.members[1].kill();
    await expect(client.txn({ compare }, { timeoutMs: 500 })).rejects.toMatchObject({ code: "DeadlineExceeded" });
  });
});

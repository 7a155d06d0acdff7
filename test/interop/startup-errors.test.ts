/** A misconfigured member refuses to start with the same error in quorate and in upstream etcd. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, program, ServerProcess } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "startup errors"), () => {
  let cluster: TestCluster;
  let runs = 0;
  beforeAll(async () => {
    cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  });
  afterAll(() => cluster.close());

  /** Launches a member that must fail to start. @returns the error in its last log line. */
  async function startupError(
    command: string,
    args: readonly string[],
    ports: { client: number; peer: number },
  ): Promise<string> {
    const process = await ServerProcess.launch({
      command,
      ports,
      dataDir: join(cluster.folder, `refused-${++runs}`),
      bootstrapFlags: [],
      args,
      // Upstream's verification panics on the missing WAL when a member exits before it has bootstrapped.
      env: { ETCD_VERIFY: "" },
    });
    expect(await process.exit()).toBe(1);
    const line = process.lines.findLast((each) => /"level":"fatal"|failed to start/.test(each)) ?? "{}";
    const { error = process.lines.join("\n") } = JSON.parse(line) as { error?: string };
    // Upstream prints the members in any order.
    return error.replace(
      /Members:\[(.*)\] Removed/,
      (_, initialCluster: string) => `Members:[${` ${initialCluster}`.split(" &").sort().join(" &")}] Removed`,
    );
  }

  const initialCluster = (): string => cluster.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  const existing = "--initial-cluster-state=existing";

  const mistakes: Record<string, (ownUrl: string) => string[]> = {
    "the name is not in the list": () => ["--name=q", "--initial-cluster=p=http://127.0.0.1:1"],
    "another URL is advertised": (ownUrl) => [
      "--name=q",
      "--initial-cluster=q=http://127.0.0.1:1",
      `--initial-advertise-peer-urls=${ownUrl}`,
    ],
    "an extra URL is advertised": (ownUrl) => [
      "--name=q",
      `--initial-cluster=q=${ownUrl}`,
      `--initial-advertise-peer-urls=${ownUrl},http://127.0.0.1:1`,
    ],
    "the list has an extra URL": (ownUrl) => [
      "--name=q",
      `--initial-cluster=q=${ownUrl},q=http://127.0.0.1:1`,
      `--initial-advertise-peer-urls=${ownUrl}`,
    ],
    "a URL is listed twice": (ownUrl) => [
      "--name=q",
      `--initial-cluster=q=${ownUrl},p=http://127.0.0.1:1,r=http://127.0.0.1:1`,
      `--initial-advertise-peer-urls=${ownUrl}`,
    ],
    "a URL has no scheme": () => ["--name=q", "--initial-cluster=q=127.0.0.1"],
    "a URL has no port": () => ["--name=q", "--initial-cluster=q=http://127.0.0.1"],
    "a name has no URL": () => ["--name=q", "--initial-cluster=q"],
    "no peer of the cluster to join responds": (ownUrl) => [
      "--name=q",
      `--initial-cluster=q=${ownUrl},p=http://127.0.0.1:1`,
      existing,
    ],
    "the member was not added to the cluster": (ownUrl) => [
      "--name=q",
      `--initial-cluster=${initialCluster()},q=${ownUrl}`,
      existing,
    ],
    "the list to join lacks the member": () => ["--name=q", `--initial-cluster=${initialCluster()}`, existing],
    "the member was added with another URL": (ownUrl) => [
      "--name=m1",
      `--initial-cluster=${initialCluster().replace(cluster.members[0].peerUrl, ownUrl)}`,
      existing,
    ],
  };

  test.each(Object.keys(mistakes))("the error is the same when %s", async (mistake) => {
    const [client, peer] = await freePorts(2);
    const args = mistakes[mistake](`http://127.0.0.1:${peer}`);
    const upstream = await startupError(requireUpstreamEtcd("3.6").etcd, args, { client, peer });
    expect(await startupError(program("etcd"), args, { client, peer })).toBe(upstream);
  });

  test("the error is the same when a member that has lost its data bootstraps again", async () => {
    const [first, , third] = cluster.members;
    await third.kill();
    const args = ["--name=m3", `--initial-cluster=${initialCluster()}`];
    const upstream = await startupError(requireUpstreamEtcd("3.6").etcd, args, third.ports);
    expect(upstream).toContain("has already been bootstrapped");
    expect(await startupError(program("etcd"), args, third.ports)).toBe(upstream);
    await eventually("the cluster is as before", async () => {
      const { members } = await withClient(first.endpoint, (each) => each.call(methods.memberList, {}));
      expect(members).toHaveLength(3);
    });
  });
});

/**
 * quorate's peer transport and Raft core in one cluster with upstream etcd. Each side is leader and follower, snapshots
 * are sent in both directions, and each side calls the other's peer endpoints.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { mkdirSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { ClusterMember } from "../../src/membership/member.ts";
import { PeerClient } from "../../src/peer/client.ts";
import { deriveClusterId, deriveMemberId } from "../../src/server/consensus/ids.ts";
import { MessageType } from "../../src/wire/raft/types.ts";
import { testPlatform } from "../support/member.ts";
import { freePorts, defaultTimeoutMs, removeFolder, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, releases, requireUpstreamEtcd, titleFor, type Release } from "./upstream-etcd.ts";
import { ScriptedMember } from "./scripted-member.ts";

const token = "etcd-cluster";
const timeoutMs = 10_000;

/** An upstream member whose only peer is the scripted quorate member. */
class UpstreamMember {
  readonly member: ClusterMember;
  readonly clientUrl: string;
  log = "";
  #child: ChildProcess | undefined;

  constructor(ports: readonly number[]) {
    const peerUrl = `http://127.0.0.1:${ports[0]}`;
    this.clientUrl = `http://127.0.0.1:${ports[1]}`;
    const id = deriveMemberId([peerUrl], token);
    this.member = { id, peerUrls: [peerUrl], isLearner: false, name: "go", clientUrls: [] };
  }

  start(command: string, dataDir: string, initialCluster: string, more: readonly string[] = []): void {
    const [peerUrl] = this.member.peerUrls;
    const flags = [
      "--name=go",
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${this.clientUrl}`,
      `--advertise-client-urls=${this.clientUrl}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${initialCluster}`,
      ...more,
    ];
    this.#child = spawn(command, flags, {
      stdio: ["ignore", "ignore", "pipe"],
      env: { PATH: process.env["PATH"] ?? "" },
    });
    this.#child.stderr?.on("data", (chunk: Buffer) => (this.log += chunk.toString()));
  }

  /** @throws if the process has exited. */
  check(): void {
    if (this.#child?.exitCode !== null) throw new Error(`etcd exited:\n${this.log}`);
  }

  async call(path: string, body: object): Promise<Record<string, unknown>> {
    const response = await fetch(`${this.clientUrl}${path}`, { method: "POST", body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return (await response.json()) as Record<string, unknown>;
  }

  put(key: string, value: string): Promise<unknown> {
    return this.call("/v3/kv/put", { key: base64(key), value: base64(value) });
  }

  /** A linearizable read. etcd logs a new leader before it cancels the pending reads, so one may be cancelled. */
  async get(key: string): Promise<string | undefined> {
    const range = (): Promise<Record<string, unknown>> => this.call("/v3/kv/range", { key: base64(key) });
    const { kvs } = (await range().catch((error: unknown) => {
      if (!String(error).includes("leader changed")) throw error;
      return range();
    })) as { kvs?: { value: string }[] };
    return kvs?.[0] === undefined ? undefined : Buffer.from(kvs[0].value, "base64").toString();
  }

  kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
    return new Promise((resolve) => {
      child.once("exit", () => resolve());
      child.kill("SIGKILL");
    });
  }
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}

let folder: string;
let upstream: UpstreamMember;
let quorate: ScriptedMember;
let self: ClusterMember;
let clusterId: bigint;

beforeEach(async () => {
  folder = temporaryFolder();
  const ports = await freePorts(3);
  upstream = new UpstreamMember(ports);
  const peerUrl = `http://127.0.0.1:${ports[2]}`;
  const id = deriveMemberId([peerUrl], token);
  self = { id, peerUrls: [peerUrl], isLearner: false, name: "quorate", clientUrls: [] };
  clusterId = deriveClusterId([id, upstream.member.id].toSorted((a, b) => (a < b ? -1 : 1)));
});

afterEach(async () => {
  await quorate.stop();
  await upstream.kill();
  removeFolder(folder);
});

async function until(condition: () => boolean): Promise<void> {
  const deadline = performance.now() + defaultTimeoutMs;
  while (!condition()) {
    upstream.check();
    if (performance.now() > deadline) throw new Error(`timed out:\n${upstream.log}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

function createScriptedMember(bootstraps: boolean): ScriptedMember {
  const snapshotDirectory = join(folder, "snap");
  mkdirSync(snapshotDirectory, { recursive: true });
  return new ScriptedMember({
    self,
    others: [upstream.member],
    clusterId,
    serverVersion: "3.6.17",
    snapshotDirectory,
    electionTicks: 1000,
    bootstraps,
  });
}

async function startCluster(release: Release, more: readonly string[] = []): Promise<void> {
  quorate = createScriptedMember(true);
  await quorate.start();
  const cluster = `go=${upstream.member.peerUrls[0]},quorate=${self.peerUrls[0]}`;
  upstream.start(requireUpstreamEtcd(release).etcd, join(folder, "go"), cluster, more);
  await until(
    () => quorate.node.lead === upstream.member.id && upstream.log.includes("ready to serve client requests"),
  );
}

/** Whether upstream has recorded a probe on both of its round trippers. */
async function hasProbed(): Promise<boolean> {
  const metrics = await (await fetch(`${upstream.clientUrl}/metrics`)).text();
  return /etcd_network_peer_round_trip_time_seconds_count\{[^}]*\} [2-9]/.test(metrics);
}

function hasCommitted(text: string): boolean {
  return quorate.committed.some((entry) => Buffer.from(entry.data).includes(text));
}

describe.each(releases)("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(
    titleFor(release, "a two-member cluster with quorate's Raft core and transport"),
    () => {
      test("upstream is elected and replicates to quorate; after a leadership transfer the roles are reversed", async () => {
        await startCluster(release);
        await upstream.put("first", "written under its lead");
        await until(() => hasCommitted("written under its lead"));
        expect(quorate.received.get(MessageType.App)).toBeGreaterThan(0);

        quorate.act((node) => node.transferLeader(self.id));
        await until(() => quorate.node.isLeader && quorate.node.committed > 0);
        await until(() => upstream.log.includes(`elected leader ${self.id.toString(16)}`));
        await upstream.put("second", "forwarded to us");
        expect(hasCommitted("forwarded to us")).toBe(true);
        expect(quorate.received.get(MessageType.Prop)).toBeGreaterThan(0);
        expect(await upstream.get("second")).toBe("forwarded to us");
        expect(quorate.received.get(MessageType.ReadIndex)).toBeGreaterThan(0);

        // Many concurrent puts, and one that spans several chunks of the stream.
        const large = "x".repeat(1_000_000);
        await Promise.all([
          upstream.put("large", large),
          ...Array.from({ length: 200 }, (_, at) => upstream.put(`k${at}`, `v${at}`)),
        ]);
        expect(await upstream.get("large")).toBe(large);
        expect(await upstream.get("k199")).toBe("v199");

        quorate.act((node) => node.transferLeader(upstream.member.id));
        await until(() => quorate.node.lead === upstream.member.id);
        await upstream.put("third", "its lead again");
        await until(() => hasCommitted("its lead again"));
        expect(upstream.log).not.toContain('"level":"error"');
        expect(quorate.isRemoved).toBe(false);
      });

      test("upstream's peer endpoints respond to quorate's peer client", async () => {
        await startCluster(release);
        await upstream.put("key", "value");
        const client = new PeerClient({ platform: testPlatform(), dialTimeoutMs: 2000 });
        const [url] = upstream.member.peerUrls;
        const listed = await client.members(url, timeoutMs);
        expect(listed.clusterId).toBe(clusterId);
        expect(new Set(listed.members.map(({ id }) => id))).toEqual(new Set([self.id, upstream.member.id]));
        expect(listed.members.find(({ id }) => id === upstream.member.id)?.clientUrls).toEqual([upstream.clientUrl]);
        const versions = await client.versions(url, timeoutMs);
        expect(versions.server).toMatch(new RegExp(`^${release}\\.`));
        expect(await client.downgradeEnabled(url, timeoutMs)).toBe(false);
        const hash = await client.hashKv(url, clusterId, 0, timeoutMs);
        expect(hash.currentRevision).toBe(2);
        await expect(client.hashKv(url, clusterId, 99, timeoutMs)).rejects.toMatchObject({ reason: "futureRevision" });
        await expect(client.hashKv(url, 1n, 0, timeoutMs)).rejects.toThrow("cluster ID mismatch");
        await expect(client.promoteMember(url, 99n, undefined, timeoutMs)).rejects.toMatchObject({
          reason: "memberNotFound",
        });
        await expect(client.promoteMember(url, upstream.member.id, undefined, timeoutMs)).rejects.toMatchObject({
          reason: "memberNotLearner",
        });
        const { ID } = await upstream.call("/v3/lease/grant", { TTL: 100 });
        const leaseId = BigInt(ID as string);
        await upstream.call("/v3/kv/put", { key: base64("leased"), value: base64("x"), lease: ID });
        expect(await client.renewLeases(url, [leaseId], timeoutMs)).toBeUndefined();
        expect(await client.renewLease(url, leaseId, timeoutMs)).toBe(100);
        const lease = await client.leaseTimeToLive(url, leaseId, true, timeoutMs);
        expect(lease.grantedTtlSeconds).toBe(100);
        expect(lease.keys.map((key) => Buffer.from(key).toString())).toEqual(["leased"]);
        await expect(client.renewLease(url, 12345n, timeoutMs)).rejects.toMatchObject({ reason: "leaseNotFound" });
      });

      test("upstream sends a snapshot with its database to a quorate learner, and accepts one from it", async () => {
        const catchUp =
          release === "3.5" ? "--experimental-snapshot-catchup-entries=5" : "--snapshot-catchup-entries=5";
        const alone = `go=${upstream.member.peerUrls[0]}`;
        upstream.start(requireUpstreamEtcd(release).etcd, join(folder, "go"), alone, ["--snapshot-count=20", catchUp]);
        await until(() => upstream.log.includes("ready to serve client requests"));
        const value = "v".repeat(10_000);
        for (let index = 0; index < 100; index++) await upstream.put(`key${index}`, value);
        const added = await upstream.call("/v3/cluster/member/add", { peerURLs: self.peerUrls, isLearner: true });
        self = { ...self, id: BigInt((added["member"] as { ID: string }).ID), isLearner: true };
        clusterId = deriveClusterId([upstream.member.id]);
        quorate = createScriptedMember(false);
        await quorate.start();

        await until(() => quorate.lastSnapshot !== undefined && quorate.node.committed > 0);
        const message = quorate.lastSnapshot;
        if (message === undefined) throw new Error("no snapshot");
        const index = message.snapshot?.metadata.index ?? 0;
        expect(index).toBeGreaterThan(20);
        const name = `${index.toString(16).padStart(16, "0")}.snap.db`;
        expect(readdirSync(join(folder, "snap"))).toEqual([name]);
        const database = readFileSync(join(folder, "snap", name));
        expect(database.readUInt32LE(16)).toBe(0xed0cdaed); // bbolt's magic on the first page
        expect(database.length % 4096).toBe(0);
        await until(() => upstream.log.includes("sent database snapshot"));
        await upstream.put("after", "the snapshot");
        await until(() => hasCommitted("the snapshot"));

        // Send the snapshot back. The leader's Raft ignores it, but its transport stores it.
        const closed: boolean[] = [];
        quorate.sendSnapshot(
          { ...message, from: self.id, to: upstream.member.id, term: quorate.node.term },
          {
            size: database.length,
            read: (target, position) => Promise.resolve(database.copy(target, 0, position)),
            close: (sent) => void closed.push(sent),
          },
        );
        await until(() => quorate.reports.length > 0);
        expect(quorate.reports).toEqual([{ peerId: upstream.member.id, ok: true }]);
        expect(closed).toEqual([true]);
        await until(() => upstream.log.includes("received and saved database snapshot"));
        expect(readFileSync(join(folder, "go/member/snap", name)).equals(database)).toBe(true);
      });

      test("an idle cluster stays connected, and the probes of both members succeed", async () => {
        await startCluster(release);
        const roundTrips = quorate.transport.metrics.of(upstream.member.id).roundTripSeconds;
        while (roundTrips.count < 2 || !(await hasProbed())) {
          upstream.check();
          await new Promise((resolve) => setTimeout(resolve, 100));
        }
        expect(quorate.lines.filter(({ message }) => message.startsWith("prober"))).toEqual([]);
        expect(quorate.lines.filter(({ message }) => message.startsWith("lost"))).toEqual([]);
        expect(upstream.log).not.toContain("prober detected unhealthy");
        expect(upstream.log).not.toContain("lost TCP streaming connection");
        expect(quorate.transport.activePeers()).toBe(1);
      });

      test("the transport reports that upstream has removed this member", async () => {
        // The strict reconfiguration check would reject removing one of two members.
        await startCluster(release, ["--strict-reconfig-check=false"]);
        await upstream.call("/v3/cluster/member/remove", { ID: self.id.toString() });
        await until(() => quorate.isRemoved);
        await upstream.put("still", "serving");
      });

      test("members with different cluster IDs reject each other", async () => {
        clusterId += 1n;
        quorate = createScriptedMember(true);
        await quorate.start();
        const cluster = `go=${upstream.member.peerUrls[0]},quorate=${self.peerUrls[0]}`;
        upstream.start(requireUpstreamEtcd(release).etcd, join(folder, "go"), cluster);
        await until(
          () => upstream.log.includes("request cluster ID mismatch") && upstream.log.includes("cluster ID mismatch"),
        );
        await until(() => quorate.lines.some((line) => line.message === "request cluster ID mismatch"));
        const warning = "request sent was ignored by remote peer due to cluster ID mismatch";
        await until(() => quorate.lines.some((line) => line.message === warning));
        expect(quorate.received.size).toBe(0);
      });
    },
  );
});

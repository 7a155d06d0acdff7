/** Three members with mutual TLS. strace delays their fsyncs, their disks may have a limited bandwidth, and they reach each other only through a relay that delays the traffic. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { DiskStall, type StalledCalls } from "../../test/support/disk-stall.ts";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts, removeFolder, ServerProcess } from "../../test/support/process.ts";
import { ThrottledDisk } from "../../test/support/throttled-disk.ts";
import { connect } from "../connect.ts";
import { type Contender, RunningServer, type TlsFiles } from "../servers.ts";

interface DelayedClusterOptions {
  readonly contender: Contender;
  readonly work: string;
  readonly tls: TlsFiles;
  /** The load generator, which is also the relay. */
  readonly executable: string;
  /** By member; 0 for no delay. */
  readonly fsyncsMs: readonly number[];
  readonly roundTripMs: number;
  /** Lets {@link DelayedCluster.withHungDisk} work. */
  readonly canHang: boolean;
  /** Gives each member a block device of its own. */
  readonly hasOwnDisks?: boolean;
}

export interface DelayedCluster {
  readonly ports: readonly number[];
  /** By member; empty without `hasOwnDisks`. */
  readonly disks: readonly ThrottledDisk[];
  /** Runs `measure` while this member leads. @throws if an election happened, or if the fsyncs were not delayed. */
  withLeader<Result>(member: number, measure: () => Promise<Result>): Promise<Result>;
  /** Runs `measure` while those calls of member 0 hang for `ms`. @returns its result, and the member's peak resident memory. */
  withHungDisk<Result>(
    calls: StalledCalls,
    ms: number,
    measure: () => Promise<Result>,
  ): Promise<[Result, peakBytes: number]>;
  stop(): Promise<void>;
}

const callOptions = { timeoutMs: 10_000 };
const urlOf = (port: number): string => `https://127.0.0.1:${port}`;

/** A status has the term of the last applied entry, so a linearizable read must precede it. */
async function statusOf(client: Client) {
  await client.call(methods.range, { key: Buffer.from("/") }, callOptions);
  return client.call(methods.status, {}, callOptions);
}

export async function startDelayedCluster(options: DelayedClusterOptions): Promise<DelayedCluster> {
  const { contender, work, tls, executable, fsyncsMs, roundTripMs } = options;
  const free = await freePorts(4 * fsyncsMs.length);
  const [ports, metricsPorts, peerPorts, relayPorts] = Array.from({ length: 4 }, () => free.splice(0, fsyncsMs.length));
  const relays = relayPorts.map((port, member) => ({ port, targetPort: peerPorts[member], roundTripMs }));
  const relay = ServerProcess.spawn({
    command: executable,
    flags: [JSON.stringify({ relays })],
    env: {},
    port: relayPorts[0],
    peerUrl: "",
  });
  const initialCluster = relayPorts.map((port, member) => `m${member}=${urlOf(port)}`).join(",");
  const stall = options.canHang ? new DiskStall(mkdtempSync(join(work, "stall-"))) : undefined;
  const folders = fsyncsMs.map(() => mkdtempSync(join(work, "member-")));
  const disks = options.hasOwnDisks === true ? await Promise.all(folders.map((each) => ThrottledDisk.mount(each))) : [];
  const servers = await Promise.all(
    fsyncsMs.map((fsyncMs, member) => {
      const folder = folders[member];
      const addresses = {
        name: `m${member}`,
        port: ports[member],
        metricsPort: metricsPorts[member],
        peerUrl: urlOf(relayPorts[member]),
        listenPeerUrl: urlOf(peerPorts[member]),
        initialCluster,
      };
      const delayed = withDelayedFsyncs(
        { ...contender, env: { ...contender.env, ...stall?.env } },
        fsyncMs,
        join(folder, "trace"),
      );
      return RunningServer.startAt(delayed, folder, addresses, { tls, isMutual: true, isSplit: false });
    }),
  );
  const clients = ports.map((port) => connect(port, { tls }));
  return {
    ports,
    disks,
    async withLeader(member, measure) {
      const term = await moveLeader(clients, member);
      const result = await measure();
      assert.equal((await statusOf(clients[member])).raftTerm, term, "an election disturbed the measurement");
      for (const [each, port] of metricsPorts.entries())
        assert.ok((await meanFsyncMs(port)) >= fsyncsMs[each], `the fsyncs of m${each} were not delayed`);
      return result;
    },
    async withHungDisk(calls, ms, measure) {
      assert.ok(stall !== undefined, "the members have the library");
      stall.begin(calls, servers[0].folder);
      const [result] = await Promise.all([measure(), sleep(ms).then(() => stall.end())]);
      const status = readFileSync(`/proc/${servers[0].pid}/status`, "utf8");
      const hasStalled = /^quorate_server_disk_stalls_total.* [1-9]/m.test(await metricsOf(metricsPorts[0]));
      assert.ok(hasStalled, "the disk of m0 did not stall");
      // This waits for a commit, so the next stall begins with an empty write buffer.
      await clients[0].call(methods.defragment, {}, callOptions);
      return [result, Number(/^VmHWM:\s*(\d+)/m.exec(status)?.[1]) * 1024];
    },
    async stop() {
      for (const client of clients) client.close();
      await Promise.all([relay.kill(), ...servers.map((server) => server.stop({ signal: "SIGKILL", keep: true }))]);
      for (const disk of disks) disk.remove();
      for (const folder of folders) removeFolder(folder);
    },
  };
}

/** With the seccomp filter, no other system call stops the process. With -D, the member is the child and strace exits with it. */
function withDelayedFsyncs(contender: Contender, ms: number, traceFile: string): Contender {
  if (ms === 0) return contender;
  const calls = "fsync,fdatasync";
  const filter = ["--seccomp-bpf", `--trace=${calls}`, "--signal=none", `--inject=${calls}:delay_exit=${ms * 1000}`];
  const args = ["-D", "-f", "-qq", "-o", traceFile, ...filter, contender.command, ...contender.args];
  return { ...contender, command: "strace", args };
}

/** @returns the term in which the member leads. */
function moveLeader(clients: readonly Client[], member: number): Promise<bigint> {
  return eventually(`m${member} leads`, async () => {
    const statuses = await Promise.all(clients.map(statusOf));
    const current = statuses.findIndex(({ header, leader }) => header?.memberId === leader);
    const { header } = statuses[member];
    if (current === member) return (await statusOf(clients[member])).raftTerm;
    if (current >= 0)
      await clients[current].call(methods.moveLeader, { targetID: header?.memberId ?? 0n }, callOptions);
    return false;
  });
}

async function metricsOf(metricsPort: number): Promise<string> {
  return (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
}

async function meanFsyncMs(metricsPort: number): Promise<number> {
  const metrics = await metricsOf(metricsPort);
  const [sum, count] = ["sum", "count"].map((suffix) =>
    Number(new RegExp(`^etcd_disk_wal_fsync_duration_seconds_${suffix} (.+)`, "m").exec(metrics)?.[1]),
  );
  return (1000 * sum) / count;
}

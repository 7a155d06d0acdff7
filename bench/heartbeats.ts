/**
 * Measures the longest gap between a leader's heartbeats (due every 100 ms) during long operations on three members: a list
 * of 100 MB, a compaction, a defragmentation, and all three concurrently. The figure is the leader's
 * `quorate_server_heartbeat_gap_max_seconds`.
 */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { freePorts, inheritedEnv, memberFlags, ServerProcess } from "../test/support/process.ts";
import { drive } from "./drive.ts";
import type { Result } from "./load.ts";
import type { OptionsOf } from "./scenarios.ts";

export interface HeartbeatRow {
  readonly phase: string;
  /** The maximum over this phase and all earlier ones. */
  readonly longestGapMs: number;
  readonly late: number;
}

const quietMs = 3_000;
const electionLimitMs = 120_000;

export async function heartbeats(options: OptionsOf<"heartbeats">): Promise<HeartbeatRow[]> {
  const servers = await startThree(options.root, options.work);
  try {
    const leader = await leaderOf(servers);
    const { port } = leader;
    const rows: HeartbeatRow[] = [];
    const etcdctl = (...args: string[]): Promise<string> =>
      run(join(options.root, "bin", "etcdctl"), leader.endpoint, args);
    const phase = async (name: string, work: () => Promise<unknown>): Promise<void> => {
      await work();
      const text = await metricsOf(leader);
      const longestGapMs = valueOf(text, "quorate_server_heartbeat_gap_max_seconds") * 1000;
      const late = valueOf(text, "etcd_server_heartbeat_send_failures_total");
      console.log(`  ${name}: longest gap so far ${longestGapMs.toFixed(0)} ms, late ${late}`);
      rows.push({ phase: name, longestGapMs, late });
    };
    const job = { ports: [port], streams: 200, connections: 10, seconds: 0, keys: options.heartbeats };
    const list = (): Promise<Result> =>
      drive({ ...job, operation: "slow-list", streams: 1, connections: 1, seconds: 300 });
    const compact = async (): Promise<string> => {
      const [{ Status: status }] = JSON.parse(await etcdctl("endpoint", "status", "-w", "json")) as [
        { Status: { header: { revision: number } } },
      ];
      return etcdctl("compaction", "--physical", String(status.header.revision));
    };
    await phase("idle", () => new Promise((resolve) => setTimeout(resolve, quietMs)));
    await phase("writing", () => drive({ ...job, operation: "load" }));
    await phase("a list of all keys", list);
    await phase("a compaction", compact);
    await phase("a defragmentation", () => etcdctl("defrag"));
    await phase("writing again", () => drive({ ...job, operation: "load" }));
    await phase("all three concurrently", () => Promise.all([list(), compact(), etcdctl("defrag")]));
    return rows;
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
  }
}

async function startThree(root: string, data: string): Promise<ServerProcess[]> {
  const names = ["a", "b", "c"];
  const ports = await freePorts(2 * names.length);
  const peerUrls = names.map((_, at) => `http://127.0.0.1:${ports[2 * at + 1]}`);
  const initialCluster = names.map((name, at) => `${name}=${peerUrls[at]}`).join(",");
  return names.map((name, at) => {
    const [port, peerUrl] = [ports[2 * at], peerUrls[at]];
    const member = { name, dataDir: join(data, name), clientUrl: `http://127.0.0.1:${port}`, peerUrl, initialCluster };
    const flags = [join(root, "bin", "etcd"), ...memberFlags(member), "--log-level=error"];
    return ServerProcess.spawn({ command: process.execPath, flags, env: inheritedEnv, port, peerUrl });
  });
}

async function leaderOf(servers: readonly ServerProcess[]): Promise<ServerProcess> {
  const deadline = performance.now() + electionLimitMs;
  while (performance.now() < deadline) {
    for (const server of servers) {
      const text = await metricsOf(server).catch(() => "");
      if (valueOf(text, "etcd_server_is_leader") === 1) return server;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error("no leader was elected");
}

async function metricsOf({ endpoint }: ServerProcess): Promise<string> {
  return (await fetch(`${endpoint}/metrics`)).text();
}

function valueOf(text: string, name: string): number {
  return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1] ?? 0);
}

function run(program: string, endpoint: string, args: readonly string[]): Promise<string> {
  const all = [program, `--endpoints=${endpoint}`, "--command-timeout=120s", "--dial-timeout=60s", ...args];
  return new Promise((resolve, reject) => {
    execFile(process.execPath, all, (error, stdout) => (error === null ? resolve(stdout) : reject(error)));
  });
}

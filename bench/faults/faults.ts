/** The faults. Member N runs on host N: member 1 is the leader, member 2 the affected follower, and no fault affects member 3. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import type { TestCluster } from "../../test/support/cluster.ts";
import { addressOf, onHost } from "../migration/network.ts";
import type { TcpProxy } from "./tcp-proxy.ts";

export const ports = { client: 2379, peer: 2380 };

/** Longer than a member's request timeout of 7 s. */
const outageMs = 8_000;
/** As long as the longest election timeout. */
const proxyDownMs = 2_000;

interface Parts {
  readonly proxy: TcpProxy;
  /** Replaces the certificate and the key of all members. Resolves when the leader presents the new one. */
  readonly renewCertificate: () => Promise<void>;
}

interface Fault {
  /** The affected member. */
  readonly host: 1 | 2;
  /** The trial fails without an election, because the fault then had no effect. */
  readonly forcesElection?: boolean;
  /** The leader advertises the proxy as its peer URL. */
  readonly usesProxy?: boolean;
  /** Resolves when the fault is over. A stopped member stays down. */
  readonly inject: (cluster: TestCluster, parts: Parts) => Promise<void>;
}

export const faultsByName: Readonly<Record<string, Fault>> = {
  "term-leader": { host: 1, forcesElection: true, inject: ({ members }) => members[0].stop() },
  "move-leader": { host: 1, forcesElection: true, inject: (cluster) => cluster.moveLeader(cluster.members[1]) },
  "kill-leader": { host: 1, forcesElection: true, inject: ({ members }) => members[0].kill() },
  "kill-follower": { host: 2, inject: ({ members }) => members[1].kill() },
  "freeze-leader": { host: 1, forcesElection: true, inject: freezeLeader },
  "cut-leader": { host: 1, forcesElection: true, inject: () => partition(1, [2, 3]) },
  "cut-follower": { host: 2, inject: () => partition(2, [1, 3]) },
  "cut-link": { host: 2, inject: () => partition(2, [1]) },
  "reset-leader": { host: 1, inject: resetLeaderConnections },
  "restart-proxy": { host: 1, usesProxy: true, inject: (_, { proxy }) => restartProxy(proxy) },
  "renew-certificate": { host: 1, inject: (_, { renewCertificate }) => renewCertificate() },
};

async function ip(...args: string[]): Promise<string> {
  return (await promisify(execFile)("ip", args)).stdout;
}

async function freezeLeader({ members: [leader] }: TestCluster): Promise<void> {
  leader.process?.signal("SIGSTOP");
  await setTimeout(outageMs);
  leader.process?.signal("SIGCONT");
}

/** The router silently drops packets in both directions. Clients still reach every member. */
async function partition(host: number, peers: readonly number[]): Promise<void> {
  const rule = (verb: string, from: number, to: number) =>
    ip("-n", "router", "rule", verb, "from", addressOf(from), "to", addressOf(to), "priority", "1", "blackhole");
  const rules = (verb: string) =>
    Promise.all(peers.flatMap((peer) => [rule(verb, host, peer), rule(verb, peer, host)]));
  const assertUnreachable = (peer: number) =>
    assert.rejects(ip(...onHost(host), "ping", "-c1", "-W1", addressOf(peer)), { stdout: / 0 received, 100%/ });
  await rules("add");
  await Promise.all([setTimeout(outageMs), ...peers.map(assertUnreachable)]);
  await rules("delete");
}

async function resetLeaderConnections(): Promise<void> {
  const filter = `sport = ${ports.peer} or dport = ${ports.peer}`;
  const closed = await ip(...onHost(1), "ss", "--kill", "--tcp", "--numeric", filter);
  assert.match(closed, /^ESTAB/m, "no connection was reset; the kernel needs CONFIG_INET_DIAG_DESTROY");
}

/** The connections that the leader dials bypass the proxy. */
async function restartProxy(proxy: TcpProxy): Promise<void> {
  assert.ok(proxy.stop() > 0, "no peer was connected to the proxy");
  await setTimeout(proxyDownMs);
  await proxy.start();
}

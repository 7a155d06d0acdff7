/** One fault on a new cluster. Runs in private namespaces, takes a {@link Trial} as its argument and prints the figures, both as JSON. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { CertificateAuthority } from "../../test/support/certificates.ts";
import { bytes, connect, put } from "../../test/support/client.ts";
import { ClusterMember, TestCluster } from "../../test/support/cluster.ts";
import { eventually } from "../../test/support/eventually.ts";
import { defaultTimeoutMs, inheritedEnv } from "../../test/support/process.ts";
import { addressOf, createHosts, onHost } from "../migration/network.ts";
import type { Contender } from "../servers.ts";
import { faultsByName, ports } from "./faults.ts";
import { type Figures, figuresOf } from "./figures.ts";
import { Load } from "./load.ts";
import { createTcpProxy } from "./tcp-proxy.ts";

export interface Trial {
  readonly fault: string;
  readonly contender: Contender;
  readonly work: string;
  readonly logs: string;
}

/** Host 0 runs the load and the proxy. */
const hosts = [0, 1, 2, 3];
const warmUpMs = 1_000;
/** The load continues at least this long after the fault, and until a write succeeds. */
const recoveryMs = 3_000;
const callOptions = { timeoutMs: defaultTimeoutMs };

const { fault: name, contender, work, logs } = JSON.parse(process.argv[2]) as Trial;
const fault = faultsByName[name];
const cluster = await TestCluster.plan(0, { folder: work });
const { members } = cluster;
const proxy = createTcpProxy(addressOf(0), addressOf(1), ports.peer);
const authority = new CertificateAuthority(work);
const names = hosts.map((host) => `IP:${addressOf(host)}`);
const [pair, renewed] = ["member", "renewed"].map((subject) =>
  authority.sign(subject, { usage: ["serverAuth", "clientAuth"], names }),
);

/** @returns a connected client for each member. */
async function start(): Promise<Client[]> {
  createHosts(hosts);
  const tls = { authority, server: pair, client: pair };
  for (const host of hosts.slice(1)) {
    const peerHost = addressOf(fault.usesProxy === true && host === 1 ? 0 : host);
    members.push(
      new ClusterMember(`m${host}`, ports, join(work, `m${host}`), { tls, host: addressOf(host), peerHost }),
    );
  }
  await proxy.start();
  const line = [contender.command, ...contender.args];
  const command = line.pop();
  await Promise.all(
    members.map((member, index) =>
      cluster.launch(member, { wrapper: ["ip", ...onHost(index + 1), ...line], command, env: inheritedEnv }).ready(),
    ),
  );
  await cluster.moveLeader(members[0]);
  const clients = members.map(({ endpoint }) => connect(endpoint, undefined, tls));
  await Promise.all(clients.map((client) => put(client, "ready", "")));
  return clients;
}

async function measure(clients: readonly Client[]): Promise<Figures> {
  const finished = new AbortController();
  const load = new Load(clients.map(({ channel }) => channel)).run(finished.signal);
  // The random part varies the phase of the members' timers.
  await setTimeout(warmUpMs * (1 + Math.random() / 2));
  const before = await clients[0].call(methods.status, {}, callOptions);
  assert.equal(before.leader, before.header?.memberId, "the leader changed before the fault");
  await fault.inject(cluster, { proxy, renewCertificate });
  await setTimeout(recoveryMs);
  await clients[2].call(methods.put, { key: bytes("ready") }, { ...callOptions, isRepeatable: true });
  finished.abort();
  const outcomes = await load;
  writeFileSync(join(logs, "requests.jsonl"), outcomes.map((outcome) => JSON.stringify(outcome)).join("\n"));
  const versions = await Promise.all(
    clients.filter((_, index) => members[index].process !== undefined).map(versionsAt),
  );
  const elections = Number((await clients[2].call(methods.status, {}, callOptions)).raftTerm - before.raftTerm);
  assert.ok(elections > 0 || fault.forcesElection !== true, "the fault caused no election");
  return figuresOf({ outcomes, faulted: fault.host - 1, elections, versions });
}

async function renewCertificate(): Promise<void> {
  renameSync(renewed.key, pair.key);
  renameSync(renewed.cert, pair.cert);
  const [ca, cert, key] = [authority.cert, pair.cert, pair.key].map((path) => readFileSync(path));
  const isPresented = async (): Promise<boolean> => {
    const socket = connectTls({ host: addressOf(1), port: ports.peer, ca, cert, key });
    await once(socket, "secureConnect");
    const { subject } = socket.getPeerCertificate();
    socket.end();
    return subject.CN === "renewed";
  };
  await eventually("the leader presents the new certificate", isPresented, { pauseMs: 200 });
}

async function versionsAt(client: Client): Promise<Map<string, number>> {
  const { kvs } = await client.call(methods.range, { key: bytes("key/"), rangeEnd: bytes("key0") }, callOptions);
  return new Map(kvs.map(({ key, version }) => [Buffer.from(key).toString(), Number(version)]));
}

process.once("exit", () => {
  for (const member of members) writeFileSync(join(logs, `${member.name}.log`), member.lines.join("\n"));
});
console.log(JSON.stringify(await cluster.step(name, async () => measure(await start()))));
process.exit();

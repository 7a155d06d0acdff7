/** The members under test: one, or three with mutual TLS. */
import { readFileSync } from "node:fs";
import { issueCertificates, securityOf } from "../support/cluster-tls.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { metricLines } from "../support/metrics.ts";
import { freePorts, type ServerProcess, temporaryFolder } from "../support/process.ts";
import type { Credentials, Target } from "./target.ts";

export class Member {
  readonly process: ServerProcess;
  readonly clients: Target;
  readonly peers: Target;
  readonly metricsUrl: string;

  constructor(process: ServerProcess, [port, peerPort, metricsPort]: readonly number[], tls: Credentials | undefined) {
    this.process = process;
    this.clients = { port, tls };
    this.peers = { port: peerPort, tls };
    this.metricsUrl = `http://127.0.0.1:${metricsPort}`;
  }

  /** The sum of the series whose labels contain `label`. */
  async metric(name: string, label = ""): Promise<number> {
    const lines = (await metricLines(this.metricsUrl, name)).filter((line) => line.includes(label));
    if (lines.length === 0) throw new Error(`no metric ${name} ${label}`);
    return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
  }

  /** Without the mapped executable, which the kernel can reclaim. */
  get peakMiB(): number {
    const status = readFileSync(`/proc/${this.process.pid}/status`, "latin1");
    const kib = (name: string): number => Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)?.[1]);
    return (kib("VmHWM") - kib("RssFile")) / 1024;
  }
}

/** Runs `use` on a new cluster, whose leader comes first. A failure includes the end of the leader's log. */
export async function withMembers(
  count: 1 | 3,
  commonFlags: readonly string[],
  use: (members: readonly Member[]) => Promise<void>,
): Promise<void> {
  const folder = temporaryFolder();
  const tls = count === 1 ? undefined : issueCertificates(folder);
  const cluster = await TestCluster.plan(count, { folder, tls, flags: commonFlags });
  const metricsPorts = await freePorts(count);
  const members = cluster.members.map((member, index) => {
    const flags = [`--listen-metrics-urls=http://127.0.0.1:${metricsPorts[index]}`];
    const ports = [member.ports.client, member.ports.peer, metricsPorts[index]];
    return new Member(cluster.launch(member, { flags }), ports, tls && securityOf(tls));
  });
  try {
    for (const { process } of members) await process.ready();
    await eventually("a member leads", async () => {
      members.push(members.shift()!);
      return (await members[0].metric("etcd_server_is_leader")) === 1;
    });
    await use(members);
  } catch (error) {
    const lines = members[0].process.lines.filter((line) => !line.includes('"level":"info"')).slice(-20);
    if (error instanceof Error) error.message += `\nThe leader logged:\n${lines.join("\n")}`;
    throw error;
  } finally {
    await cluster.close();
  }
}

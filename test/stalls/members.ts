/** The members under test: one, or three with mutual TLS. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateAuthority } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { metricLines } from "../support/metrics.ts";
import { freePorts, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { mutualTlsFlags } from "../support/tls-member.ts";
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
  const { tls, tlsFlags } = count === 1 ? { tls: undefined, tlsFlags: [] } : mutualTls(folder);
  const url = (port: number): string => `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`;
  const all = await freePorts(3 * count);
  const ports = Array.from({ length: count }, (_, index) => all.slice(3 * index, 3 * index + 3));
  const members = ports.map(([port, peerPort, metricsPort], index) => {
    const flags = [
      `--name=m${index}`,
      `--data-dir=${join(folder, `m${index}`)}`,
      ...["listen", "advertise"].map((use) => `--${use}-client-urls=${url(port)}`),
      ...["listen", "initial-advertise"].map((use) => `--${use}-peer-urls=${url(peerPort)}`),
      `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`,
      `--initial-cluster=${ports.map(([, each], other) => `m${other}=${url(each)}`).join()}`,
      ...tlsFlags,
      ...commonFlags,
    ];
    const process = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port, peerUrl: url(peerPort) });
    return new Member(process, ports[index], tls);
  });
  try {
    for (const { process } of members) if (!(await process.waitUntilReady())) throw new Error(process.lines.join("\n"));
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
    await Promise.all(members.map(({ process }) => process.kill()));
    removeFolder(folder);
  }
}

function mutualTls(folder: string): { tls: Credentials; tlsFlags: string[] } {
  const authority = new CertificateAuthority(folder);
  const pair = authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  const tls = { certFile: pair.cert, keyFile: pair.key, caFile: authority.cert };
  return { tls, tlsFlags: mutualTlsFlags(pair, authority) };
}

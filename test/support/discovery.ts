/** Clusters that bootstrap through a discovery service, or through DNS with a test name server. */
import { chmodSync, existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { connect, put, withClient } from "./client.ts";
import { DnsServer, type Zone } from "./dns-server.ts";
import {
  freePorts,
  defaultTimeoutMs,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "./process.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };

/** The processes and the folder of one discovery test, which are cleaned up together. */
export class DiscoveryFixture {
  readonly folder = temporaryFolder();
  readonly members: ServerProcess[] = [];
  dns: DnsServer | undefined;
  registry: ServerProcess | undefined;

  /** Starts a discovery service and sets the size of the cluster for `token`. */
  async openRegistry(command: string | undefined, token: string, size: string): Promise<void> {
    this.registry = await ServerProcess.start({
      dataDir: join(this.folder, "registry"),
      ...(command === undefined ? {} : { command }),
    });
    await withClient(this.registry.endpoint, (client) => put(client, `/_etcd/registry/${token}/_config/size`, size));
  }

  /** Starts a member that registers with the discovery service, without waiting for it to serve. */
  async register(name: string, token: string, command?: string, more: readonly string[] = []): Promise<ServerProcess> {
    const member = await ServerProcess.launch({
      dataDir: join(this.folder, name),
      args: [`--name=${name}`, ...more],
      bootstrapFlags: [`--discovery-token=${token}`, `--discovery-endpoints=${this.registry?.endpoint}`],
      // Upstream's verification panics on the missing WAL if a member exits before it has bootstrapped.
      ...(command === undefined ? {} : { command, env: { ETCD_VERIFY: "" } }),
    });
    this.members.push(member);
    return member;
  }

  /** Like {@link register}, with a v2 discovery service. `url` includes the token. */
  async registerAtV2(
    name: string,
    url: string,
    command?: string,
    more: readonly string[] = [],
  ): Promise<ServerProcess> {
    const member = await ServerProcess.launch({
      dataDir: join(this.folder, name),
      args: [`--name=${name}`, ...more],
      bootstrapFlags: [`--discovery=${url}`],
      // Upstream's verification panics on the missing WAL if a member exits before it has bootstrapped.
      ...(command === undefined ? {} : { command, env: { ETCD_VERIFY: "" } }),
    });
    this.members.push(member);
    return member;
  }

  /** Serves a zone on port 53 of a loopback address, because resolv.conf cannot specify a port. */
  async openDns(zone: Zone): Promise<void> {
    const host = `127.53.${1 + Math.floor(Math.random() * 254)}.${1 + Math.floor(Math.random() * 254)}`;
    this.dns = await DnsServer.start(zone, { host, port: 53 });
    writeFileSync(join(this.folder, "resolv.conf"), `nameserver ${host}\n`);
  }

  /** A wrapper script that runs `command` with the test's name server in /etc/resolv.conf. */
  withDns(command: string): string {
    const script = join(this.folder, `dns-${command.replaceAll("/", "-")}`);
    if (existsSync(script)) return script; // a file that is being executed must not be written
    const resolv = join(this.folder, "resolv.conf");
    writeFileSync(
      script,
      `#!/bin/sh\nexec unshare -m sh -c 'mount --bind ${resolv} /etc/resolv.conf && exec "$0" "$@"' ${command} "$@"\n`,
    );
    chmodSync(script, 0o755);
    return script;
  }

  /** Starts a member with SRV discovery. `host` is its DNS name, and `serviceName` its `--discovery-srv-name`. */
  async startBySrv(
    name: string,
    ports: { client: number; peer: number },
    { command = program("etcd"), host = `${name}.quorate.test`, serviceName = "" } = {},
  ): Promise<ServerProcess> {
    const member = await ServerProcess.launch({
      dataDir: join(this.folder, name),
      ports,
      command: this.withDns(command),
      bootstrapFlags: ["--discovery-srv=quorate.test"],
      args: [
        `--name=${name}`,
        `--initial-advertise-peer-urls=http://${host}:${ports.peer}`,
        ...(serviceName === "" ? [] : [`--discovery-srv-name=${serviceName}`]),
      ],
    });
    this.members.push(member);
    return member;
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    await this.registry?.kill();
    await this.dns?.close();
    removeFolder(this.folder);
  }
}

/** The member names that MemberList returns at `endpoint`. */
export async function namesAt(endpoint: string): Promise<string[]> {
  const client = connect(endpoint);
  try {
    const { members } = await client.call(methods.memberList, { linearizable: true }, callOptions);
    return members.map(({ name }) => name).sort();
  } finally {
    client.close();
  }
}

/** Whether this user may give a process its own resolv.conf, and listen on port 53. */
export function mayServeDns(): boolean {
  return (
    process.getuid?.() === 0 && runSync("unshare", ["-m", "mount", "--bind", "/etc/hosts", "/etc/hosts"]).code === 0
  );
}

/** Ports for three members, and a zone that names them. */
export async function zoneOfThree(suffix = ""): Promise<{ ports: { client: number; peer: number }[]; zone: Zone }> {
  const free = await freePorts(6);
  const ports = [0, 1, 2].map((index) => ({ client: free[index], peer: free[index + 3] }));
  const host = (index: number): string => `m${index + 1}.quorate.test`;
  const records = (kind: "client" | "peer") => ports.map((each, index) => ({ target: host(index), port: each[kind] }));
  const zone = {
    addresses: Object.fromEntries(ports.map((_, index) => [host(index), ["127.0.0.1"]])),
    services: {
      [`_etcd-server${suffix}._tcp.quorate.test`]: records("peer"),
      [`_etcd-client${suffix}._tcp.quorate.test`]: records("client"),
    },
  };
  return { ports, zone };
}

/** Runs an HTTP/2 proxy or `etcd grpc-proxy`, with one port for each member. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts, inheritedEnv, ServerProcess, type SpawnOptions } from "../../test/support/process.ts";
import { requireFile } from "../contenders.ts";
import type { Contender, TlsFiles } from "../servers.ts";
import { configFile, type Forwarding, proxyConfigs } from "./proxy-configs.ts";
import type { Http2ProxyName, ProxyName } from "./route.ts";

export interface RunningProxy {
  /** In the order of the members' ports. */
  readonly ports: readonly number[];
  readonly processes: readonly ServerProcess[];
  hasExited(): boolean;
  kill(): Promise<unknown>;
}

type Program = Pick<SpawnOptions, "command" | "flags" | "env" | "port">;

interface ProxyOptions {
  /** Provides `grpc-proxy`. */
  readonly contender: Contender;
  readonly memberPorts: readonly number[];
  readonly tls: TlsFiles | undefined;
  /** The caller removes it. */
  readonly folder: string;
  readonly logFile: string;
}

/** @returns the path of the executable. */
export function requireProxy(name: Http2ProxyName): string {
  const path = join("node_modules", ".cache", "tools", "http2-proxies", "bin", name);
  return requireFile(path, '; "bash .ci/install-tools http2-proxies" installs it');
}

export function haproxyVersion(): string | undefined {
  return /version ([\d.]+)/.exec(execFileSync(requireProxy("haproxy"), ["-v"], { encoding: "utf8" }))?.[1];
}

/** Whether a connection to one of these members has data that its client has not read. */
export function hasUnreadResponses(memberPorts: readonly number[]): boolean {
  const sockets = readFileSync("/proc/net/tcp", "utf8").matchAll(/^ *\d+: \w+:\w+ \w+:(\w+) 01 \w+:(\w+) /gm);
  return Array.from(sockets).some(
    ([, remotePort, unreadBytes]) => memberPorts.includes(parseInt(remotePort, 16)) && parseInt(unreadBytes, 16) > 0,
  );
}

export async function startProxy(name: ProxyName, options: ProxyOptions): Promise<RunningProxy> {
  const { memberPorts, folder, logFile } = options;
  const cwd = mkdtempSync(join(folder, `${name}-`));
  const ports = await freePorts(memberPorts.length);
  const links = ports.map((port, index) => ({ port, memberPort: memberPorts[index] }));
  const programs =
    name === "grpc-proxy"
      ? links.map((link) => grpcProxy(options.contender, link))
      : [http2Proxy(name, { links, pem: options.tls && writePem(options.tls, cwd) }, cwd)];
  const processes = programs.map((program) => ServerProcess.spawn({ ...program, peerUrl: "", cwd, logFile }));
  const proxy = {
    ports,
    processes,
    hasExited: () => processes.some((process) => process.hasExited),
    kill: () => Promise.all(processes.map((process) => process.kill())),
  };
  try {
    await eventually(`${name} listens`, async () => proxy.hasExited() || (await Promise.all(ports.map(probe))));
    if (proxy.hasExited()) throw new Error(`${name} exited; --logs keeps its log`);
    return proxy;
  } catch (error) {
    await proxy.kill();
    throw error;
  }
}

function http2Proxy(name: Http2ProxyName, forwarding: Forwarding, cwd: string): Program {
  const config = proxyConfigs[name];
  writeFileSync(join(cwd, configFile), config.text(forwarding));
  return { command: requireProxy(name), flags: config.flags, env: { HOME: cwd }, port: forwarding.links[0].port };
}

function grpcProxy({ command, args, env }: Contender, { port, memberPort }: Forwarding["links"][number]): Program {
  const addresses = [
    `--endpoints=127.0.0.1:${memberPort}`,
    `--listen-addr=127.0.0.1:${port}`,
    `--advertise-client-url=127.0.0.1:${port}`,
  ];
  return { command, flags: [...args, "grpc-proxy", "start", ...addresses], env: { ...inheritedEnv, ...env }, port };
}

function writePem({ cert, key }: TlsFiles, folder: string): string {
  const path = join(folder, "client.pem");
  writeFileSync(path, Buffer.concat([readFileSync(cert), readFileSync(key)]), { mode: 0o600 });
  return path;
}

async function probe(port: number): Promise<void> {
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect").finally(() => socket.destroy());
}

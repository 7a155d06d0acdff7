/** Runs an HTTP/2 proxy with one port for each member. */
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts, ServerProcess } from "../../test/support/process.ts";
import { requireFile } from "../contenders.ts";
import type { TlsFiles } from "../servers.ts";
import { configFile, proxyConfigs } from "./proxy-configs.ts";
import type { ProxyName } from "./route.ts";

export interface RunningProxy {
  /** In the order of the members' ports. */
  readonly ports: readonly number[];
  readonly process: ServerProcess;
}

interface ProxyOptions {
  readonly memberPorts: readonly number[];
  readonly tls: TlsFiles | undefined;
  /** The caller removes it. */
  readonly folder: string;
  readonly logFile: string;
}

/** @returns the path of the executable. */
export function requireProxy(name: ProxyName): string {
  const path = join("node_modules", ".cache", "tools", "http2-proxies", "bin", name);
  return requireFile(path, '; "bash .ci/install-tools http2-proxies" installs it');
}

export async function startProxy(
  name: ProxyName,
  { memberPorts, tls, folder, logFile }: ProxyOptions,
): Promise<RunningProxy> {
  const cwd = mkdtempSync(join(folder, `${name}-`));
  const ports = await freePorts(memberPorts.length);
  const links = ports.map((port, index) => ({ port, memberPort: memberPorts[index] }));
  const config = proxyConfigs[name];
  writeFileSync(join(cwd, configFile), config.text({ links, pem: tls && writePem(tls, cwd) }));
  const process = ServerProcess.spawn({
    command: requireProxy(name),
    flags: config.flags,
    env: { HOME: cwd },
    port: ports[0],
    peerUrl: "",
    cwd,
    logFile,
  });
  try {
    await eventually(`${name} listens`, async () => process.hasExited || (await Promise.all(ports.map(probe))));
    if (process.hasExited) throw new Error(`${name} exited; --logs keeps its log`);
    return { ports, process };
  } catch (error) {
    await process.kill();
    throw error;
  }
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

/** The upstream programs that a recorder runs. */
import { basename, dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { defaultTimeoutMs, runSync } from "../support/process.ts";

export interface Upstream {
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdutl: string;
  /** For example `3.5.30`. */
  readonly version: string;
}

/** The tools must be in the server's directory and have its suffix: `etcd35`, `etcdctl35`, `etcdutl35`. */
export function upstreamAt(etcd: string): Upstream {
  const version = /^etcd Version: (\S+)/.exec(runSync(etcd, ["--version"]).stdout)?.[1];
  if (version === undefined) throw new Error(`${etcd} is not an etcd server`);
  const tool = (name: string): string => join(dirname(etcd), basename(etcd).replace("etcd", name));
  return { etcd, etcdctl: tool("etcdctl"), etcdutl: tool("etcdutl"), version };
}

/** Waits until the cluster version is the server's minor version, which happens shortly after the member is ready. */
export async function clusterVersionIsSet(endpoint: string, { version }: Upstream): Promise<void> {
  const expected = `"etcdcluster":"${version.replace(/\d+$/, "0")}"`;
  const signal = AbortSignal.timeout(defaultTimeoutMs);
  while (!(await (await fetch(`${endpoint}/version`, { signal })).text()).includes(expected)) await pause(20);
}

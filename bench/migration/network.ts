/**
 * Hosts in their own network namespaces, joined by a router that passes every packet through `delay-line.ts`. Host 0 is
 * this process's namespace, which must be private, as must its mounts. Hosts 1 to 5 are for voters, and 6 is for the learner.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createInterface } from "node:readline";
import type { Cut, Rules } from "./delay-line.ts";

export const voterHosts = [1, 2, 3, 4, 5];
export const distantHost = 5;
export const learnerHost = 6;
const hosts = [0, ...voterHosts, learnerHost];
/** The delay line's polling adds about 1 ms, which gives round trips of 4 and 40 ms. */
const delaysMs = hosts.map((host) => (host === distantHost ? 19 : 1));
const mtu = 9000;

export const addressOf = (host: number): string => `10.0.${host}.2`;

/** The arguments with which `ip` runs a command on a host. */
export const onHost = (host: number): string[] => ["netns", "exec", `host${host}`];

function ip(line: string): void {
  execFileSync("ip", line.split(" "));
}

/** Creates the namespace `router`, which forwards packets directly, and the hosts. */
export function createHosts(numbers: readonly number[]): void {
  mkdirSync("/run/netns", { recursive: true });
  execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/run/netns"]);
  ip("netns add router");
  const settings = ["ip_forward=1", "conf.all.rp_filter=0", "conf.default.rp_filter=0"];
  for (const setting of settings) ip(`netns exec router sysctl net.ipv4.${setting}`);
  for (const host of numbers) {
    ip(host === 0 ? `netns attach host0 ${process.pid}` : `netns add host${host}`);
    ip(`-n router link add link${host} mtu ${mtu} up type veth peer name eth0 mtu ${mtu} netns host${host}`);
    ip(`-n router address add 10.0.${host}.1/24 dev link${host}`);
    ip(`-n host${host} address add ${addressOf(host)}/24 dev eth0`);
    for (const device of ["lo", "eth0"]) ip(`-n host${host} link set ${device} up`);
    ip(`-n host${host} route add 10.0.0.0/21 via 10.0.${host}.1 congctl cubic`);
  }
}

export class Network {
  readonly #delayLine: ChildProcess;

  constructor() {
    createHosts(hosts);
    // Node.js cannot open a TUN device, so socat opens it and then executes the delay line.
    const socat = ["socat", "TUN,tun-name=delay,iff-no-pi,nonblock", "EXEC:node delay-line.ts,nofork"];
    this.#delayLine = spawn("ip", ["netns", "exec", "router", "nice", "-n", "-20", ...socat], {
      cwd: import.meta.dirname,
      stdio: ["ignore", "ignore", "inherit", "ipc"],
    });
    this.#delayLine.once("exit", (code) => {
      throw new Error(`the delay line exited with ${code}`);
    });
  }

  /** Until this call, the router forwards packets directly. */
  async enableDelays(): Promise<void> {
    await this.setCuts([]);
    ip(`-n router link set delay mtu ${mtu} txqueuelen 10000 up`);
    ip("-n router route add default dev delay table 1");
    for (const host of hosts) ip(`-n router rule add iif link${host} table 1`);
  }

  async setCuts(cuts: readonly Cut[]): Promise<void> {
    this.#delayLine.send({ delaysMs, cuts } satisfies Rules);
    await once(this.#delayLine, "message");
  }

  /** @returns round-trip times in milliseconds. The array grows by one sample a second, for up to an hour. */
  sampleRoundTrips(from: number, to: number): number[] {
    const samples: number[] = [];
    const ping = spawn("ip", [...onHost(from), "ping", "-n", "-c", "3600", addressOf(to)]);
    createInterface(ping.stdout).on("line", (line) => {
      const match = /time=([\d.]+)/.exec(line);
      if (match !== null) samples.push(Number(match[1]));
    });
    return samples;
  }
}

/** A member or a proxy with `probe.mjs` in its process. It is killed at the end of the test. */
import { once } from "node:events";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { defaultTimeoutMs, freePorts, program, ServerProcess } from "../support/process.ts";

export class ProbedServer {
  readonly process: ServerProcess;
  readonly #metricsPath: string;

  private constructor(args: readonly string[], port: number, limitMiB: number) {
    this.#metricsPath = args[0] === "grpc-proxy" ? "/proxy/metrics" : "/metrics";
    this.process = ServerProcess.spawn({
      command: process.execPath,
      flags: [`--import=${join(import.meta.dirname, "probe.mjs")}`, program("etcd"), ...args],
      env: { GOMEMLIMIT: `${limitMiB}MiB`, ETCD_VERIFY: "" },
      port,
      peerUrl: "",
      ipc: true,
    });
    onTestFinished(() => this.process.kill());
  }

  /** @param url - a listener in addition to the process's endpoint. */
  static async member(dataDir: string, limitMiB: number, url?: string, flags: string[] = []): Promise<ProbedServer> {
    const [port, peerPort] = await freePorts(2);
    const endpoint = `http://127.0.0.1:${port}`;
    const args = [
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${url === undefined ? endpoint : `${endpoint},${url}`}`,
      `--advertise-client-urls=${endpoint}`,
      `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
      "--unsafe-no-fsync",
      "--heartbeat-interval=10",
      "--election-timeout=100",
    ];
    const server = new ProbedServer([...args, ...flags], port, limitMiB);
    await server.process.ready();
    return server;
  }

  static async proxy({ process: member }: ProbedServer, dataDir: string, limitMiB: number): Promise<ProbedServer> {
    const [port] = await freePorts(1);
    const flags = [`--endpoints=${member.endpoint}`, `--listen-addr=127.0.0.1:${port}`, `--data-dir=${dataDir}`];
    const server = new ProbedServer(["grpc-proxy", "start", ...flags], port, limitMiB);
    await server.process.waitForLine("started gRPC proxy");
    return server;
  }

  /** Its buffers and objects after a garbage collection, without compiled code. */
  async liveBytes(): Promise<number> {
    const { child } = this.process;
    child.send("collect");
    const [bytes] = (await once(child, "message", { signal: AbortSignal.timeout(defaultTimeoutMs) })) as [number];
    return bytes;
  }

  /** The sum of its series. */
  async metric(name: string): Promise<number> {
    const text = await (await fetch(this.process.endpoint + this.#metricsPath)).text();
    const lines = text.split("\n").filter((line) => line.split(/[ {]/, 1)[0] === name);
    if (lines.length === 0) throw new Error(`no metric ${name}`);
    return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
  }
}

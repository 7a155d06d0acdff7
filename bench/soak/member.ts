/** A member of a soak run. A probe in its process reports the memory after a full garbage collection, and the event loop delay. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { inheritedEnv, memberFlags, ServerProcess } from "../../test/support/process.ts";
import { mutualTlsFlags, type TlsFiles } from "../servers.ts";
import { usageOf } from "../usage.ts";

/** The probe's response, in bytes and milliseconds. */
interface ProbeResult {
  readonly heapUsed: number;
  /** Memory that V8 has allocated for its heap, including unused space. */
  readonly heapTotal: number;
  readonly external: number;
  readonly delayP99: number;
  readonly delayMax: number;
}

export interface MemberSample extends ProbeResult {
  readonly rss: number;
  readonly anonymous: number;
  readonly descriptors: number;
  /** Includes the processes that were killed. */
  readonly cpuSeconds: number;
  readonly databaseBytes: number;
  readonly segments: number;
}

export interface SoakMemberConfig {
  readonly name: string;
  readonly port: number;
  readonly peerUrl: string;
  readonly initialCluster: string;
  readonly folder: string;
  readonly logFile: string;
  readonly tls: TlsFiles | undefined;
}

/** A busy machine can delay a member for a long time. */
const probeTimeoutMs = 300_000;

/**
 * Runs in the member's process. Its source text is passed to `--import`, so it must be self-contained. It collects garbage
 * first, so that only live memory is reported.
 */
async function probe(): Promise<void> {
  const { monitorEventLoopDelay } = await import("node:perf_hooks");
  const { setFlagsFromString } = await import("node:v8");
  const { runInNewContext } = await import("node:vm");
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const delay = monitorEventLoopDelay({ resolution: 10 });
  delay.enable();
  process.on("message", () => {
    const delayP99 = delay.percentile(99) / 1e6;
    const delayMax = delay.max / 1e6;
    collect();
    const { heapUsed, heapTotal, external } = process.memoryUsage();
    delay.reset();
    process.send?.({ heapUsed, heapTotal, external, delayP99, delayMax });
  });
  process.channel?.unref();
}

export class SoakMember {
  readonly url: string;
  readonly name: string;
  readonly logFile: string;
  /** Of all its processes, up to the last sample or kill. Without file mappings, which the kernel can reclaim. */
  peakBytes = 0;
  readonly #config: SoakMemberConfig;
  readonly #spawn: () => ServerProcess;
  readonly #agent: http.Agent;
  #process: ServerProcess;
  #killedCpuSeconds = 0;

  /** Starts the process. */
  constructor(root: string, config: SoakMemberConfig, flags: readonly string[]) {
    const { tls, folder, port, peerUrl, logFile } = config;
    this.#config = config;
    this.url = `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`;
    this.name = config.name;
    this.logFile = logFile;
    const args = [
      `--import=data:text/javascript,${encodeURIComponent(`(${probe.toString()})()`)}`,
      join(root, "bin", "etcd"),
      ...memberFlags({ ...config, dataDir: folder, clientUrl: this.url }),
      ...(tls === undefined ? [] : [`--cert-file=${tls.cert}`, `--key-file=${tls.key}`, ...mutualTlsFlags(tls)]),
      ...flags,
    ];
    const options = { env: inheritedEnv, port, peerUrl, logFile, ipc: true };
    this.#spawn = () => ServerProcess.spawn({ command: process.execPath, flags: args, ...options });
    this.#process = this.#spawn();
    const pem = tls && { ca: readFileSync(tls.cert), cert: readFileSync(tls.cert), key: readFileSync(tls.key) };
    this.#agent =
      pem === undefined ? new http.Agent({ keepAlive: true }) : new https.Agent({ keepAlive: true, ...pem });
  }

  /** Resolves when the member responds again. */
  async killAndRestart(downMs: number): Promise<void> {
    this.#killedCpuSeconds = this.#cpuSeconds();
    this.#recordPeak();
    await this.#process.kill();
    await pause(downMs);
    this.#process = this.#spawn();
    while ((await this.request("/health").catch(() => 0)) !== 200) {
      if (this.#process.hasExited) throw new Error(`member ${this.name} did not restart: see ${this.logFile}`);
      await pause(100);
    }
  }

  /** A GET, or a POST if there is a body. Resolves with the status once the response is read. */
  request(path: string, body?: string): Promise<number> {
    const options = { agent: this.#agent, method: body === undefined ? "GET" : "POST" };
    return new Promise((resolve, reject) => {
      const request = (this.#config.tls === undefined ? http : https).request(this.url + path, options, (response) => {
        response
          .on("end", () => resolve(response.statusCode ?? 0))
          .on("error", reject)
          .resume();
      });
      request.on("error", reject).end(body);
    });
  }

  async sample(): Promise<MemberSample> {
    const { pid } = this.#process;
    const probed = await this.#queryProbe();
    const { residentBytes, anonymousBytes } = usageOf(pid);
    const { folder } = this.#config;
    this.#recordPeak();
    return {
      ...probed,
      rss: residentBytes,
      anonymous: anonymousBytes,
      descriptors: readdirSync(`/proc/${pid}/fd`).length,
      cpuSeconds: this.#cpuSeconds(),
      databaseBytes: statSync(join(folder, "member", "snap", "db")).size,
      segments: readdirSync(join(folder, "member", "wal")).filter((name) => name.endsWith(".wal")).length,
    };
  }

  #recordPeak(): void {
    const { residentPeakBytes, residentBytes, anonymousBytes } = usageOf(this.#process.pid);
    this.peakBytes = Math.max(this.peakBytes, residentPeakBytes - (residentBytes - anonymousBytes));
  }

  #cpuSeconds(): number {
    return this.#killedCpuSeconds + usageOf(this.#process.pid).cpuSeconds;
  }

  /** SIGTERM; resolves with the exit code. */
  stop(): Promise<number | null> {
    return this.#process.stop();
  }

  #queryProbe(): Promise<ProbeResult> {
    const { child } = this.#process;
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        clearTimeout(timer);
        child.off("message", onMessage);
        child.off("exit", onExit);
      };
      const onMessage = (message: unknown): void => {
        settle();
        resolve(message as ProbeResult);
      };
      const onExit = (): void => {
        settle();
        reject(new Error(`member ${this.name} has exited: see ${this.logFile}`));
      };
      const timer = setTimeout(() => {
        settle();
        reject(new Error(`member ${this.name} does not respond`));
      }, probeTimeoutMs);
      child.on("message", onMessage);
      child.once("exit", onExit);
      child.send("sample");
    });
  }
}

/** A member or the proxy of a soak run, with `probe.ts` in its process. */
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { inheritedEnv, ServerProcess } from "../../test/support/process.ts";
import { eventually } from "../../test/support/eventually.ts";
import { usageOf } from "../usage.ts";
import type { Chain } from "./certificates.ts";
import type { ProbeResult } from "./probe.ts";

export interface ProcessSample extends ProbeResult {
  readonly pid: number;
  readonly anonymous: number;
  readonly descriptors: number;
  /** Includes the processes that were killed. */
  readonly cpuSeconds: number;
  readonly databaseBytes: number;
  readonly segments: number;
}

export interface SoakProcessConfig {
  /** The built checkout. */
  readonly root: string;
  /** The compiled `malloc-in-use.c`. */
  readonly addon: string;
  /** The bundle of probe.ts. */
  readonly probe: string;
  readonly name: string;
  readonly url: string;
  /** The arguments of `etcd`. */
  readonly args: readonly string[];
  /** Undefined for the proxy. */
  readonly dataDir: string | undefined;
  readonly logFile: string;
  readonly tls: Chain | undefined;
  readonly limitMiB: number;
}

/** A busy machine can delay a member for a long time. */
const probeTimeoutMs = 300_000;

export class SoakProcess {
  readonly url: string;
  readonly name: string;
  readonly logFile: string;
  /** Of all its processes, up to the last sample or kill. Without file mappings, which the kernel can reclaim. */
  peakBytes = 0;
  readonly #config: SoakProcessConfig;
  readonly #spawn: () => ServerProcess;
  readonly #agent: http.Agent;
  #process: ServerProcess;
  #killedCpuSeconds = 0;

  /** Starts the process. */
  constructor(config: SoakProcessConfig) {
    const { tls, url, logFile } = config;
    this.#config = config;
    this.url = url;
    this.name = config.name;
    this.logFile = logFile;
    const flags = [`--import=${config.probe}`, join(config.root, "bin", "etcd"), ...config.args];
    // Node.js skips the launcher's shell lines, which set MALLOC_ARENA_MAX.
    const env = {
      MALLOC_ARENA_MAX: "1",
      ...inheritedEnv,
      GOMEMLIMIT: `${config.limitMiB}MiB`,
      QUORATE_SOAK_ADDON: config.addon,
      LD_PRELOAD: config.addon,
    };
    const options = { flags, env, port: Number(new URL(url).port), peerUrl: "", logFile, ipc: true };
    this.#spawn = () => ServerProcess.spawn({ command: process.execPath, ...options });
    this.#process = this.#spawn();
    const pem = tls && { ca: readFileSync(tls.ca), cert: readFileSync(tls.cert), key: readFileSync(tls.key) };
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
    await this.waitUntilHealthy();
  }

  async waitUntilHealthy(): Promise<void> {
    const isSettled = async () => this.#process.hasExited || (await this.request("/health")) === 200;
    await eventually(`${this.name} is healthy`, isSettled, { pauseMs: 100, limitMs: probeTimeoutMs });
    if (this.#process.hasExited) throw new Error(`${this.name} did not start: see ${this.logFile}`);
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

  async sample(): Promise<ProcessSample> {
    const { pid } = this.#process;
    const probed = await this.#queryProbe();
    const { anonymousBytes } = usageOf(pid);
    const { dataDir } = this.#config;
    this.#recordPeak();
    return {
      ...probed,
      pid,
      anonymous: anonymousBytes,
      descriptors: readdirSync(`/proc/${pid}/fd`).length,
      cpuSeconds: this.#cpuSeconds(),
      databaseBytes: dataDir === undefined ? 0 : statSync(join(dataDir, "member", "snap", "db")).size,
      segments:
        dataDir === undefined
          ? 0
          : readdirSync(join(dataDir, "member", "wal")).filter((name) => name.endsWith(".wal")).length,
    };
  }

  #recordPeak(): void {
    const { residentPeakBytes, residentBytes, anonymousBytes } = usageOf(this.#process.pid);
    this.peakBytes = Math.max(this.peakBytes, residentPeakBytes - (residentBytes - anonymousBytes));
    // Resets the kernel's peak. Otherwise file pages that are reclaimed later would count as anonymous.
    writeFileSync(`/proc/${this.#process.pid}/clear_refs`, "5");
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
        reject(new Error(`${this.name} has exited: see ${this.logFile}`));
      };
      const timer = setTimeout(() => {
        settle();
        reject(new Error(`${this.name} does not respond`));
      }, probeTimeoutMs);
      child.on("message", onMessage);
      child.once("exit", onExit);
      child.send("sample");
    });
  }
}

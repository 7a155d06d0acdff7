/** A member of a soak run. A probe in its process reports the memory after a full garbage collection, and the event loop delay. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { inheritedEnv, memberFlags, ServerProcess } from "../../test/support/process.ts";
import type { TlsFiles } from "../servers.ts";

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
  readonly descriptors: number;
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
  readonly tls: TlsFiles | undefined;
}

const clockTicksPerSecond = 100;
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
  readonly #config: SoakMemberConfig;
  readonly #process: ServerProcess;

  private constructor(config: SoakMemberConfig, url: string, child: ServerProcess) {
    this.#config = config;
    this.url = url;
    this.name = config.name;
    this.#process = child;
  }

  static start(root: string, config: SoakMemberConfig, flags: readonly string[]): SoakMember {
    const { tls, folder, port, peerUrl } = config;
    const url = `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`;
    const args = [
      `--import=data:text/javascript,${encodeURIComponent(`(${probe.toString()})()`)}`,
      join(root, "bin", "etcd"),
      ...memberFlags({ ...config, dataDir: folder, clientUrl: url }),
      ...(tls === undefined ? [] : [`--cert-file=${tls.cert}`, `--key-file=${tls.key}`]),
      ...flags,
    ];
    const options = { env: inheritedEnv, port, peerUrl, logFile: `${folder}.log`, ipc: true };
    const child = ServerProcess.spawn({ command: process.execPath, flags: args, ...options });
    return new SoakMember(config, url, child);
  }

  get isUp(): boolean {
    return !this.#process.hasExited;
  }

  async sample(): Promise<MemberSample> {
    const { pid } = this.#process;
    const probed = await this.#queryProbe();
    const status = readFileSync(`/proc/${pid}/status`, "latin1");
    const times = readFileSync(`/proc/${pid}/stat`, "latin1").split(") ")[1].split(" ");
    const { folder } = this.#config;
    return {
      ...probed,
      rss: Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1] ?? 0) * 1024,
      descriptors: readdirSync(`/proc/${pid}/fd`).length,
      cpuSeconds: (Number(times[11]) + Number(times[12])) / clockTicksPerSecond,
      databaseBytes: statSync(join(folder, "member", "snap", "db")).size,
      segments: readdirSync(join(folder, "member", "wal")).filter((name) => name.endsWith(".wal")).length,
    };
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
        reject(new Error(`member ${this.name} has exited: see ${this.#config.folder}.log`));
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

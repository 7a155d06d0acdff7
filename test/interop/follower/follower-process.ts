/** `quorate backup follow` for one member of a test cluster. */
import { join } from "node:path";
import { Metrics } from "../../../src/base/metrics-reader.ts";
import type { ClusterMember } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts, program, ServerProcess } from "../../support/process.ts";

/** A base is verified at a low priority, and a gap is declared only after 20 seconds. */
export const patiently = { limitMs: 180_000, pauseMs: 300 };

export class FollowerProcess {
  readonly member: ClusterMember;
  readonly workDir: string;
  readonly flags: readonly string[];
  process: ServerProcess | undefined;
  readonly #port: number;
  readonly #earlierLines: string[] = [];

  private constructor(member: ClusterMember, repository: string, port: number, flags: readonly string[]) {
    this.member = member;
    this.workDir = join(`${member.dataDir}-follower`, "work");
    this.#port = port;
    this.flags = [
      `--data-dir=${member.dataDir}`,
      `--endpoints=${member.endpoint}`,
      `--dir=${repository}`,
      `--work-dir=${this.workDir}`,
      `--listen=127.0.0.1:${port}`,
      "--interval=200ms",
      ...flags,
    ];
  }

  static async plan(
    member: ClusterMember,
    repository: string,
    flags: readonly string[] = [],
  ): Promise<FollowerProcess> {
    return new FollowerProcess(member, repository, (await freePorts(1))[0], flags);
  }

  /** @param wrapper - a command line that runs the follower. */
  start(wrapper: readonly string[] = []): void {
    const [command, ...flags] = [...wrapper, program("quorate"), "backup", "follow", ...this.flags];
    this.process = ServerProcess.spawn({ command, flags, env: {}, port: this.#port, peerUrl: "" });
  }

  /** @returns the exit code. */
  async end(signal: "SIGTERM" | "SIGKILL"): Promise<number | null | undefined> {
    this.process?.signal(signal);
    const code = await this.process?.exitWithinTimeout();
    this.#earlierLines.push(...(this.process?.lines ?? []));
    this.process = undefined;
    return code;
  }

  /** The log of all its processes. */
  get log(): string {
    return [...this.#earlierLines, ...(this.process?.lines ?? [])].join("\n");
  }

  count(message: string): number {
    return this.log.split(message).length - 1;
  }

  async health(): Promise<{ readonly status: number; readonly reason: string }> {
    const response = await fetch(`http://127.0.0.1:${this.#port}/health`);
    return { status: response.status, reason: ((await response.json()) as { reason: string }).reason };
  }

  /** @param name - without `quorate_backup_`. */
  async metric(name: string, labels?: Record<string, string>): Promise<number | undefined> {
    const response = await fetch(`http://127.0.0.1:${this.#port}/metrics`);
    return new Metrics(await response.text()).value(`quorate_backup_${name}`, labels);
  }

  /** Waits until the follower is healthy, and knows that the member's current state is restorable. */
  async caughtUp(): Promise<void> {
    const isCaughtUp = async (): Promise<boolean> => {
      const { revision } = await this.member.status();
      const isComplete =
        (await this.metric("window_end_revision")) === revision && (await this.metric("lag_seconds")) === 0;
      return isComplete && (await this.health()).status === 200;
    };
    await eventually("the backup has caught up", isCaughtUp, patiently).catch(async (cause: unknown) => {
      throw new Error(`${JSON.stringify(await this.health().catch(() => "down"))}\n${this.log}`, { cause });
    });
  }
}

/** Builds and controls the Go program in `generator/`, which sends the requests with etcd's own client. */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { runGo } from "../../test/support/go-module.ts";
import type { Plan } from "../bursts/plan.ts";
import type { TlsFiles } from "../servers.ts";
import { UsageError } from "../usage-error.ts";
import type { Load, ObjectCounts } from "./loads.ts";

interface LoadResult {
  readonly seconds: number;
  readonly latenciesMs: readonly number[];
  /** Requests that failed at first. */
  readonly retries: number;
}

/** @returns the path of the executable. */
export function buildGenerator(): string {
  const executable = resolve("node_modules", ".cache", "kubernetes-generator");
  try {
    runGo(["build", "-trimpath", "-o", executable, "."], resolve("bench", "kubernetes", "generator"));
  } catch (error) {
    throw new UsageError(
      `cannot build the load generator: ${(error as Error).message}\n` +
        'It needs Go 1.27 or newer (https://go.dev/dl). "npm run bench -- production" measures a small database without Go.',
    );
  }
  return executable;
}

export class Generator {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string, unknown>;

  constructor(
    executable: string,
    ports: readonly number[],
    tls: TlsFiles | undefined,
    work: ObjectCounts | { plan: Plan; proxyEndpoints?: readonly string[] | undefined },
  ) {
    const scheme = tls === undefined ? "http" : "https";
    const config = { endpoints: ports.map((port) => `${scheme}://127.0.0.1:${port}`), ...tls, ...work };
    this.#child = spawn("nice", ["-n", "1", executable, JSON.stringify(config)], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    // `#send` reports an early exit.
    this.#child.stdin.on("error", () => undefined);
    this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
    process.once("exit", this.stop);
  }

  run(load: Load): Promise<LoadResult> {
    return this.#send(load.name, load) as Promise<LoadResult>;
  }

  /** Runs a step of the plan. */
  step(operation: "fill" | "backlog" | "connect" | "disconnected" | "burst"): Promise<unknown> {
    return this.#send(operation, { operation });
  }

  async #send(name: string, load: object): Promise<unknown> {
    this.#child.stdin.write(`${JSON.stringify(load)}\n`);
    const line = await this.#lines.next();
    if (line.done === true) throw new Error(`the load generator exited during ${name}`);
    return JSON.parse(line.value) as unknown;
  }

  readonly stop = (): void => {
    process.off("exit", this.stop);
    this.#child.kill("SIGKILL");
  };
}

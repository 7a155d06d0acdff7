/** Runs the load generators, which have their own processes. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import type { Job, Result } from "./load.ts";

/** @param name - relative to this folder. */
export function programPath(name: string): string {
  return join(import.meta.dirname, name);
}

/**
 * Runs one job in a separate process.
 *
 * @param atEdge - called at the start and at the end of the measured time.
 */
export function drive(job: Job, atEdge?: () => void): Promise<Result> {
  return runGenerator("load.ts", job, atEdge);
}

export function runGenerator<Result>(generator: string, job: object, atEdge?: () => void): Promise<Result> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [programPath(generator), JSON.stringify(job)], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => {
      output += chunk.toString();
      for (const edge of output.match(/^measur(?:ing|ed)\n/gm) ?? []) {
        output = output.slice(edge.length);
        atEdge?.();
      }
    });
    child.on("close", (code) => {
      if (code === 0) resolve(JSON.parse(output) as Result);
      else reject(new Error(`the load generator exited with ${code} on ${JSON.stringify(job)}`));
    });
  });
}

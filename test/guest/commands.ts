/** Commands and waits with a timeout that allows for emulation. */
import { execFile } from "node:child_process";
import { eventually } from "../support/eventually.ts";

/** Ends a test that hangs. No test asserts a duration. */
export const limitMs = 900_000;

interface RunOptions {
  readonly input?: string;
  readonly cwd?: string;
  readonly env?: Readonly<NodeJS.ProcessEnv>;
}

/** @returns the trimmed standard output. @throws with all output unless the exit code is 0. */
export function run(
  command: string,
  args: readonly string[],
  { input = "", cwd, env }: RunOptions = {},
): Promise<string> {
  const options = { cwd, env: { PATH: process.env["PATH"], ...env }, timeout: limitMs, maxBuffer: 64 << 20 };
  return new Promise((resolve, reject) => {
    const child = execFile(command, args, options, (error, stdout) =>
      error === null ? resolve(stdout.trim()) : reject(new Error(`${error.message}${stdout}`)),
    );
    // The exit code reports a command that did not read its input.
    child.stdin?.on("error", () => undefined).end(input);
  });
}

/** Runs a script on the host. Paths go into `env`, so that they need no quoting here. */
export function shell(script: string, options: RunOptions = {}): Promise<string> {
  return run("bash", ["--norc", "-euo", "pipefail", "-c", script], options);
}

/** Polls rarely, because each attempt takes CPU time from the guest. */
export function until<T>(what: string, attempt: () => T | Promise<T>): Promise<Exclude<T, false>> {
  return eventually(what, attempt, { limitMs, pauseMs: 3_000 });
}

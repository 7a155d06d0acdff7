/** Running the release scripts, and the programs that they call. */
import { spawnSync, type SpawnSyncOptions } from "node:child_process";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";

/** A program and its arguments. */
export type Command = readonly string[];

const timeoutMs = 1_800_000;
const outputBytesMax = 64 << 20;

interface Outcome {
  readonly succeeded: boolean;
  readonly stdout: string;
  readonly stderr: string;
}

/** @throws {Error} if the program cannot start or times out. */
export function attempt([program, ...args]: Command, options: SpawnSyncOptions = {}): Outcome {
  const limits = { timeout: timeoutMs, maxBuffer: outputBytesMax };
  const { status, stdout, stderr, error } = spawnSync(program, args, { ...limits, ...options, encoding: "utf8" });
  // A program that fails before it has read its input also breaks the pipe. Its own message says more.
  const hasFailedEarly = (error as NodeJS.ErrnoException | undefined)?.code === "EPIPE" && (status ?? 0) > 0;
  if (error !== undefined && !hasFailedEarly) throw new Error(`cannot run ${program}: ${error.message}`);
  return { succeeded: status === 0, stdout, stderr };
}

function failure(command: Command, { stdout, stderr }: Outcome): Error {
  return new Error(`${command.join(" ")} failed:\n${stdout}${stderr}`);
}

/** @returns standard output, trimmed. @throws {Error} with the output, unless the exit code is 0. */
export function run(command: Command, options: SpawnSyncOptions = {}): string {
  const outcome = attempt(command, options);
  if (!outcome.succeeded) throw failure(command, outcome);
  return outcome.stdout.trim();
}

/** Like `run`, but returns undefined if the command fails with an error that matches `notFound`. */
export function lookUp(command: Command, notFound: RegExp): string | undefined {
  const outcome = attempt(command);
  if (outcome.succeeded) return outcome.stdout.trim();
  if (notFound.test(outcome.stderr)) return undefined;
  throw failure(command, outcome);
}

/** Under `npm run`, the same npm. On Windows, `npm` itself is a batch file, which needs a shell. */
export function npm(...args: string[]): Command {
  const script = process.env["npm_execpath"];
  return script?.endsWith("npm-cli.js") ? [process.execPath, script, ...args] : ["npm", ...args];
}

/** Runs a script's main function with a temporary folder, and turns an error into a message and exit code 1. */
export async function runScript(name: string, main: (scratch: string) => void | Promise<void>): Promise<void> {
  const scratch = mkdtempSync(join(tmpdir(), "quorate-"));
  // A container's user must reach its files.
  chmodSync(scratch, 0o755);
  try {
    await main(scratch);
  } catch (error) {
    console.error(`npm run ${name}: ${messageOf(error)}`);
    process.exitCode = 1;
  } finally {
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Runs quorate's command-line programs in the test's process, which avoids the cost of starting a process. */
import type { Program } from "../../src/cli/shared/command.ts";
import { inputLines } from "../../src/cli/shared/input-lines.ts";
import { runCommandLine } from "../../src/cli/shared/run-program.ts";
import type { Terminal } from "../../src/cli/shared/terminal.ts";

export interface CommandLineOptions {
  /** Standard input. Default: empty. */
  readonly input?: Uint8Array;
  /** Default: empty. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** The working directory. Default: the test's. */
  readonly directory?: string;
}

export interface CommandOutput {
  readonly exit: number;
  readonly stdout: Buffer;
  readonly stderr: Buffer;
}

/** Runs a command line as its entry point would. Not for commands that wait for signals or prompt for a password. */
export async function runInProcess(
  program: Program,
  args: readonly string[],
  { input = new Uint8Array(0), environment = {}, directory = process.cwd() }: CommandLineOptions = {},
): Promise<CommandOutput> {
  const stdout: Uint8Array[] = [];
  const stderr: Uint8Array[] = [];
  const sinkOf = (parts: Uint8Array[]) => ({
    write: (part: string | Uint8Array) => void parts.push(Buffer.from(part as string)),
  });
  const terminal: Terminal = {
    output: sinkOf(stdout),
    error: sinkOf(stderr),
    control: sinkOf(stdout),
    readInput: () => input,
    lines: () => inputLines(chunksOf(input)),
    environment,
    flush: () => undefined,
  };
  const previous = process.cwd();
  // A test that has dropped its privileges may be unable to enter the checkout again.
  if (directory !== previous) process.chdir(directory);
  try {
    const exit = await runCommandLine(program, args, terminal);
    return { exit, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr) };
  } finally {
    if (directory !== previous) process.chdir(previous);
  }
}

async function* chunksOf(input: Uint8Array): AsyncGenerator<Uint8Array> {
  if (input.length > 0) yield input;
}

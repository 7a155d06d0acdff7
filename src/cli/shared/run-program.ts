/** Runs a command-line program in this process, from its arguments to its exit code. */
import { processArguments } from "./argument-bytes.ts";
import type { Program } from "./command.ts";
import { complete } from "./completion-command.ts";
import { escapingTerminal } from "./escaping-terminal.ts";
import { execute } from "./execute.ts";
import { exitOnSignalsAsPid1 } from "./pid1.ts";
import { restoreHangupDisposition } from "./hangup.ts";
import { messageOf } from "../../base/errors.ts";
import { CommandFailure, ExitCode } from "./failure.ts";
import { showAsProgram } from "../../platform/node/program-name.ts";
import { redactCommandLine } from "./redact-command-line.ts";
import { ignoreStraySignals } from "./stray-signals.ts";
import { processTerminal, type Terminal } from "./terminal.ts";

/** Exits the process when the command has finished. @param cleanUp - called after success and failure. */
export async function runProgram(program: Program, cleanUp: () => void): Promise<void> {
  restoreHangupDisposition();
  ignoreStraySignals();
  exitOnSignalsAsPid1();
  const terminal = processTerminal();
  const args = processArguments();
  showAsProgram((given, mask) => redactCommandLine(program.root, given, mask));
  const exitCode = await runCommandLine(program, args, terminal);
  terminal.progress?.stop();
  terminal.flush();
  cleanUp();
  // Exit explicitly, because leftover timers and sockets would keep the process alive.
  process.exit(exitCode);
}

/** Prints any error to the terminal. @returns the exit code. */
export async function runCommandLine(program: Program, args: readonly string[], given: Terminal): Promise<number> {
  const terminal = program.escapesOutput === true ? escapingTerminal(given) : given;
  try {
    if (program.execute !== undefined) {
      await program.execute(program, args, terminal);
      return ExitCode.Success;
    }
    const describes = args[0] === "__complete";
    if (!describes && args[0] !== "__completeNoDesc") return await execute(program, args, terminal);
    // PowerShell's script puts `--` before the words. On its own, it is the start of a flag.
    complete(program, { args: args.slice(args[1] === "--" && args.length > 2 ? 2 : 1), terminal }, describes);
    return ExitCode.Success;
  } catch (error) {
    const isReported = error instanceof CommandFailure && error.message === "";
    if (!isReported) terminal.error.write(`Error: ${messageOf(error)}\n`);
    return error instanceof CommandFailure ? error.exitCode : ExitCode.Error;
  }
}

/** Runs ssh and tar as child processes. */
import { type ChildProcess, spawn } from "node:child_process";
import type { SshOptions } from "./ssh-options.ts";
import { portableQuote } from "../../base/shell-quote.ts";

/** The user's options come first and take precedence. */
const sshOptions = ["-T", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=15"];

/**
 * Runs a script on another machine.
 *
 * @param script - for `sh`. It must have no single quotes or line breaks, so that any login shell passes it unchanged.
 * @param args - `$1` and so on, any text.
 */
export function startOnHost(
  { ssh: [program, ...words], isSudo }: SshOptions,
  host: string,
  script: string,
  args: readonly string[],
): Subprocess {
  const user = isSudo ? ["sudo", "-n"] : [];
  const remote = [...user, "sh", "-c", script, "sh", ...args].map(portableQuote).join(" ");
  return new Subprocess(program, [...words, ...sshOptions, "--", host, remote], ["pipe", "pipe", "pipe"]);
}

/** A child process that retains the end of its stderr. */
export class Subprocess {
  readonly child: ChildProcess;
  /** Exit status. Rejects when it could not be started. */
  readonly end: Promise<number | null>;
  #stderr = "";

  constructor(program: string, args: readonly string[], stdio: ("ignore" | "pipe")[]) {
    this.child = spawn(program, args, { stdio });
    this.end = new Promise((resolve, reject) => {
      this.child.once("close", resolve);
      this.child.once("error", (cause: NodeJS.ErrnoException) => {
        const reason = cause.code === "ENOENT" ? "it is not installed here, or not in PATH" : cause.message;
        reject(new Error(`${program} cannot be run: ${reason}`, { cause }));
      });
    });
    // The caller that awaits `end` receives the error.
    this.end.catch(() => undefined);
    this.child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-stderrBytesMax);
    });
  }

  /** The last lines of stderr. */
  get stderrTail(): string {
    return this.#stderr.trim().split("\n").slice(-stderrLines).join("\n  ");
  }
}

const stderrBytesMax = 4_096;
const stderrLines = 5;

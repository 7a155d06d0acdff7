/** Prompts for a password on stdout and reads it from stdin without echo. */
import { readSync } from "node:fs";
import { isatty } from "node:tty";
import { textOf } from "../../base/escaped-bytes.ts";
import { decodeUserText, encodingOf } from "../../base/user-text.ts";
import { exitBySignal } from "./pid1.ts";
import type { Terminal } from "./terminal.ts";

/** Longest password line read. */
const passwordBytesMax = 4096;

/**
 * Node.js cannot disable a terminal's echo, and handles no signal during a blocking read, so a shell does both. It
 * prints the prompt once echo is off, and its trap restores echo on Ctrl-C. Descriptor 3 is this process's stdout.
 */
const readHiddenScript = `trap 'stty echo; exit 130' INT TERM HUP
stty -echo; printf %s "$0" >&3; IFS= read -r line; stty echo; printf %s "$line"`;

/** @returns the line; empty when the input has ended. */
export async function askPassword(prompt: string, terminal: Terminal): Promise<string> {
  terminal.flush();
  terminal.progress?.interrupt(false);
  const line = isatty(0)
    ? ((await readThroughShell(prompt)) ?? (await readWithoutEcho(prompt, terminal)))
    : readFromPipe(prompt, terminal);
  terminal.output.write("\n");
  terminal.flush();
  return line;
}

/**
 * Reads the next line of standard input, and nothing after it. Empty at EOF.
 *
 * @throws {Error} for input in another encoding, so that a password is not silently garbled.
 */
export function readPasswordLine(): string {
  const bytes: number[] = [];
  const byte = Buffer.alloc(1);
  let unitBytes = 1;
  while (bytes.length < passwordBytesMax && readSync(0, byte, 0, 1, null) === 1) {
    bytes.push(byte[0]);
    if (bytes.length === 2 && encodingOf(Uint8Array.from(bytes)) !== "utf-8") unitBytes = 2;
    const unit = bytes.length % unitBytes === 0 ? bytes.slice(-unitBytes) : [];
    const isLineEnd = unit.some((each) => each === 0x0a || each === 0x0d) && (unitBytes === 1 || unit.includes(0));
    if (!isLineEnd) continue;
    bytes.length -= unitBytes;
    break;
  }
  return decodeUserText(Uint8Array.from(bytes), "the password on standard input");
}

function readFromPipe(prompt: string, terminal: Terminal): string {
  terminal.output.write(prompt);
  terminal.flush();
  return readPasswordLine();
}

/** @returns undefined where there is no POSIX shell. */
async function readThroughShell(prompt: string): Promise<string | undefined> {
  if (process.platform === "win32") return undefined;
  const { spawnSync } = await import("node:child_process");
  const shell = spawnSync("sh", ["-c", readHiddenScript, prompt], { stdio: ["inherit", "pipe", "ignore", 1] });
  return shell.error === undefined ? textOf(shell.stdout) : undefined;
}

/** readline puts the terminal in raw mode, and without an output stream it echoes nothing. */
async function readWithoutEcho(prompt: string, terminal: Terminal): Promise<string> {
  const { createInterface } = await import("node:readline");
  const reader = createInterface({ input: process.stdin, terminal: true });
  terminal.output.write(prompt);
  terminal.flush();
  const line = await new Promise<string | undefined>((resolve) => {
    reader.once("line", resolve);
    reader.once("close", () => resolve(""));
    reader.once("SIGINT", () => resolve(undefined));
  });
  reader.close();
  if (line !== undefined) return line;
  exitBySignal("SIGINT");
  throw new Error("interrupted");
}

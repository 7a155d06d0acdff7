/**
 * flock(2), which bbolt takes on its file and Node.js cannot call. The lock belongs to the open file description: the `flock`
 * program inherits the descriptor, takes the lock and exits, and this process holds the lock until it closes the descriptor.
 */
import { spawn } from "node:child_process";
import * as fs from "node:fs";
import { delimiter, join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { DiskError } from "../disk.ts";
import { hasCode, inPool } from "./disk-calls.ts";

/** `unavailable`: the `flock` program is not installed. */
export type FlockResult = "acquired" | "busy" | "unavailable";

/** Takes an exclusive lock without waiting. @throws {DiskError} `ENOLCK` when the program exists but fails or cannot start. */
export async function tryFlock(path: string, descriptor: number): Promise<FlockResult> {
  const failure = (reason: string): DiskError => new DiskError("ENOLCK", path, `cannot lock ${path}: ${reason}`);
  let exit;
  try {
    exit = await runFlock(descriptor);
  } catch (error) {
    // EACCES is also the result of a search through a directory that this user cannot read.
    if (hasCode(error, "ENOENT", "EACCES", "ENOTDIR") && !(await isInstalled())) return "unavailable";
    throw failure(messageOf(error));
  }
  if (exit.status === 0) return "acquired";
  // BusyBox exits with 1 for errors too, but only a conflict is silent.
  if (exit.status === 1 && exit.stderr === "") return "busy";
  throw failure(exit.stderr || `flock ended with ${exit.status}`);
}

function runFlock(descriptor: number): Promise<{ status: number | string | null; stderr: string }> {
  return new Promise((resolve, reject) => {
    // Only PATH: loader and locale settings can make any program print warnings.
    const env = { PATH: searchPath() };
    const child = spawn("flock", ["-xn", "3"], { stdio: ["ignore", "ignore", "pipe", descriptor], env });
    let stderr = "";
    child.stderr?.on("data", (chunk) => (stderr += String(chunk)));
    child.on("error", reject);
    child.on("close", (code, signal) => resolve({ status: code ?? signal, stderr: stderr.trim() }));
  });
}

function searchPath(): string {
  const { PATH: path = "" } = process.env;
  return path === "" ? "/usr/local/bin:/usr/bin:/bin" : path;
}

async function isInstalled(): Promise<boolean> {
  for (const directory of searchPath().split(delimiter)) {
    const path = join(directory, "flock");
    if ((await inPool(path, () => fs.promises.stat(path).catch(() => undefined)))?.isFile() === true) return true;
  }
  return false;
}

/** From <sys/fcntl.h> of macOS. Node.js passes numeric flags to open(2) but does not export this one. */
const O_EXLOCK = 0x20;

/** macOS takes the same lock in open(2). @returns the descriptor that holds it, or undefined when the file is locked. */
export function openWithFlock(path: string): Promise<number | undefined> {
  const flags = fs.constants.O_RDONLY | fs.constants.O_NONBLOCK | O_EXLOCK;
  return inPool(
    path,
    () =>
      new Promise((resolve, reject) => {
        fs.open(path, flags, (error, descriptor) => {
          if (error === null) resolve(descriptor);
          else if (hasCode(error, "EAGAIN")) resolve(undefined);
          else reject(error);
        });
      }),
  );
}

/** Whether `/proc/locks` lists a lock of one of the `kinds` on `path`. False where it cannot be read. */
export async function isListedAsLocked(path: string, kinds: readonly string[]): Promise<boolean> {
  const found = await inPool(path, async () => ({
    status: await fs.promises.stat(path, { bigint: true }),
    table: await fs.promises.readFile("/proc/locks", "latin1"),
  })).catch(() => undefined);
  if (found === undefined) return false;
  const { dev, ino } = found.status;
  const major = ((dev >> 8n) & 0xfffn) | ((dev >> 32n) & ~0xfffn);
  const minor = (dev & 0xffn) | ((dev >> 12n) & 0xffffff00n);
  const hex = (value: bigint): string => value.toString(16).padStart(2, "0");
  const name = ` ${hex(major)}:${hex(minor)}:${ino} `;
  return found.table
    .split("\n")
    .some((line) => line.includes(name) && kinds.some((kind) => line.includes(` ${kind} `)));
}

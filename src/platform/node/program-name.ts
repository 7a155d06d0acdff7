/**
 * Makes Linux list this process as `etcd ARGUMENTS` instead of `node etcd ARGUMENTS`. `pgrep -x`, `killall` and kube-bench
 * match /proc/PID/comm; `pidof` and security scanners split /proc/PID/cmdline at its NUL bytes.
 */
import { closeSync, openSync, readFileSync, readSync, writeFileSync, writeSync } from "node:fs";
import { basename } from "node:path";
import { isSea } from "node:sea";

/** `arg_start` is field 48 in proc_pid_stat(5); the fields after the command name begin with field 3. */
const argStartIndex = 48 - 3;

/** Afterwards /proc/self/cmdline ends in padding, so read the arguments from it first. */
export function showAsProgram(): void {
  if (process.platform !== "linux") return;
  const [, program, ...args] = process.argv;
  const name = basename(program);
  try {
    if (!isSea()) removeInterpreter(name);
  } catch {
    // Some sandboxes deny /proc/self/mem. A title cannot contain NUL bytes, but is enough for `ps` and `pidof`.
    process.title = [program, ...args].join(" ");
  }
  try {
    // Single executables need this too: Node.js 24 names its thread "MainThread".
    writeFileSync("/proc/self/comm", name);
  } catch {
    // Without /proc there is no process list to correct.
  }
}

/** Overwrites the memory that the kernel serves as /proc/PID/cmdline. Node.js works on a copy of it. */
function removeInterpreter(name: string): void {
  const original = readFileSync("/proc/self/cmdline", "latin1");
  const [script, ...args] = original.split("\0").slice(1 + process.execArgv.length, -1);
  // The size is fixed, and the kernel ignores the separators unless the last byte is NUL.
  const replacement = Buffer.alloc(original.length);
  replacement.write([basename(script) === name ? script : name, ...args].join("\0"), 0, original.length - 1, "latin1");
  const stat = readFileSync("/proc/self/stat", "latin1");
  const address = Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[argStartIndex]);
  if (!Number.isSafeInteger(address) || address === 0) throw new Error("the address of the arguments is unknown");
  const memory = openSync("/proc/self/mem", "r+");
  try {
    // Under an emulator the address may belong to something else.
    const current = Buffer.alloc(original.length);
    readSync(memory, current, 0, current.length, address);
    if (current.toString("latin1") !== original) throw new Error("the arguments are not at their reported address");
    writeSync(memory, replacement, 0, replacement.length, address);
  } finally {
    closeSync(memory);
  }
}

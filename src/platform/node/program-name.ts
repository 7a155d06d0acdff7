/**
 * Makes Linux list this process as `etcd ARGUMENTS` instead of `node etcd ARGUMENTS`, and without secrets.
 * `pgrep -x`, `killall` and kube-bench match /proc/PID/comm; `pidof` and security scanners split /proc/PID/cmdline at its NUL bytes.
 */
import { closeSync, existsSync, openSync, readFileSync, readSync, writeFileSync, writeSync } from "node:fs";
import { basename, delimiter, isAbsolute, resolve } from "node:path";
import { isSea } from "node:sea";
import { type Mask, redactArguments } from "../../base/redact.ts";

/** `arg_start` is field 48 in proc_pid_stat(5); the fields after the command name begin with field 3. */
const argStartIndex = 48 - 3;

/** Never longer than the secret, because the arguments have no space to grow. */
const mask: Mask = (secret) => "x".repeat(Math.min(secret.length, 5));

/**
 * Afterwards /proc/self/cmdline is redacted and ends in padding, so read the arguments from it first.
 *
 * @param redact - for a program with secrets that {@link redactArguments} does not find.
 */
export function showAsProgram(redact: (args: readonly string[], mask: Mask) => string[] = redactArguments): void {
  const [, program, ...args] = process.argv;
  const name = basename(program);
  const shown = redact(args, mask);
  const hasSecret = shown.some((argument, index) => argument !== args[index]);
  const setTitle = (): void => void (process.title = [...commandWords(program, name), ...shown].join(" "));
  if (process.platform !== "linux") {
    // On Windows the title is the console's, and the command line cannot be changed.
    if (hasSecret && process.platform !== "win32") setTitle();
    return;
  }
  try {
    if (hasSecret || !isSea()) overwriteArguments(name, (given) => redact(given, mask));
  } catch {
    // Some sandboxes deny /proc/self/mem. A title cannot contain NUL bytes, but is enough for `ps` and `pidof`.
    setTitle();
  }
  try {
    // Single executables need this too: Node.js 24 names its thread "MainThread".
    writeFileSync("/proc/self/comm", name);
  } catch {
    // Without /proc there is no process list to correct.
  }
}

/** Accepts the listed form `etcd /PATH/etcd ARGUMENTS`; see {@link commandWords}. Call it before reading `process.argv`. */
export function dropListedPath(): void {
  const first = process.argv.at(2) ?? "";
  if (isAbsolute(first) && basename(first) === "etcd") process.argv.splice(2, 1);
}

/**
 * The words before the arguments. The kernel passes an interpreter only the script's path, so `etcd` cannot be told from the full path that
 * a search of PATH finds. In that case both are shown, so that `pgrep -f` matches `^etcd` as well as the path.
 */
function commandWords(script: string, name: string): string[] {
  if (basename(script) !== name) return [name];
  // Only the server accepts both words, and only npm's own children have node_modules/.bin in PATH.
  if (name !== "etcd" || !isAbsolute(script) || script.includes("/node_modules/.bin/")) return [script];
  const found = process.env["PATH"]
    ?.split(delimiter)
    .map((folder) => resolve(folder, name))
    .find((path) => existsSync(path));
  // The name takes the place of the interpreter's, and the arguments have no other space to grow.
  const fits = Buffer.byteLength(name) <= Buffer.byteLength(process.argv0);
  return fits && found === resolve(script) && !parentUsesPath(script) ? [name, script] : [script];
}

/** systemd units name full paths. `sudo`, `timeout` and `sh -c` have the command among their own arguments. */
function parentUsesPath(script: string): boolean {
  // A hardened unit cannot read its parent's entry in /proc.
  if (process.env["SYSTEMD_EXEC_PID"] === String(process.pid)) return true;
  try {
    const read = (file: string): string => readFileSync(`/proc/${process.ppid}/${file}`, "latin1");
    const isUnit = process.env["INVOCATION_ID"] !== undefined && read("comm") === "systemd\n";
    return (
      isUnit ||
      read("cmdline")
        .split(/[\s\0"';]/)
        .includes(script)
    );
  } catch {
    return false;
  }
}

/** Overwrites the memory that the kernel serves as /proc/PID/cmdline. Node.js works on a copy of it. */
function overwriteArguments(name: string, redact: (args: readonly string[]) => string[]): void {
  const original = readFileSync("/proc/self/cmdline", "latin1");
  const [script, ...given] = original.split("\0").slice(isSea() ? 0 : 1 + process.execArgv.length, -1);
  // Without a path that `dropListedPath` removed.
  const args = redact(given.slice(Math.max(0, given.length - (process.argv.length - 2))));
  const command = isSea() ? [script] : commandWords(script, name);
  // The size is fixed, and the kernel ignores the separators unless the last byte is NUL.
  const replacement = Buffer.alloc(original.length);
  replacement.write([...command, ...args].join("\0"), 0, original.length - 1, "latin1");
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

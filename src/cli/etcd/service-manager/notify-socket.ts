/**
 * The socket to the service manager that started this process with `NOTIFY_SOCKET` (systemd, `Type=notify`).
 *
 * It is a Unix datagram socket, which Node.js cannot open, and systemd checks the sender of each datagram: without
 * `NotifyAccess=all` it accepts only the service's main process, and before version 246 it ignores a sender that has
 * already exited. So at startup the process execs an interpreter that every distribution has. The interpreter opens the
 * socket and execs this program again, which inherits the descriptor and writes to it directly:
 *
 *     node ─execve─► perl, opens the socket ─exec─► node      one process, one pid
 *
 * Node.js before 22.15 has no `execve`; helper processes send the messages instead.
 */
import { write } from "node:fs";
import { existsSync } from "node:fs";
import { isSea } from "node:sea";
import { asError } from "../../../base/errors.ts";
import { interpreters, sendByHelper } from "./notify-helpers.ts";

/** `pid:descriptor`, set by the interpreter; the descriptor is -1 if it could not open the socket. */
const inheritedVariable = "QUORATE_NOTIFY_SOCKET";
/** systemd reads slowly during boot; a write that fails with EAGAIN is retried at this interval. */
const retryMs = 100;
const triesMax = 50;

/** Available from Node.js 22.15, but missing from its type definitions. */
type Execve = (file: string, args: readonly string[], env: NodeJS.ProcessEnv) => never;

export interface NotifySocket {
  /** Sends lines such as `READY=1`. Rejects if they cannot be delivered. */
  send(message: string): Promise<void>;
}

/**
 * Call this first: it may re-execute the process with the socket open, and then does not return.
 *
 * @returns undefined when no service manager listens.
 */
export function openNotifySocket(): NotifySocket | undefined {
  const { env } = process;
  const inherited = env[inheritedVariable];
  Reflect.deleteProperty(env, inheritedVariable);
  if ((env["NOTIFY_SOCKET"] ?? "") === "") return undefined;
  const [pid, descriptor] = (inherited ?? "").split(":").map(Number);
  if (pid !== process.pid) reexec();
  else if (descriptor >= 0) return { send: (message) => writeDatagram(descriptor, Buffer.from(message)) };
  return { send: sendByHelper };
}

/** Re-executes the process through an interpreter. Returns only if that is not possible. */
function reexec(): void {
  const { execve } = process as unknown as { execve?: Execve };
  const interpreter = interpreters.find(({ path }) => existsSync(path));
  const script = isSea() ? [] : [...process.execArgv, process.argv[1]];
  const args = [process.execPath, ...script, ...process.argv.slice(2)];
  // Arguments that are not valid UTF-8 would be corrupted.
  if (execve === undefined || interpreter === undefined || args.some((arg) => arg.includes("\ufffd"))) return;
  const { path, flag, opener } = interpreter;
  try {
    execve.call(process, path, [path, flag, opener, ...args], process.env);
  } catch {
    // `execve` is not permitted; helper processes may still work.
  }
}

async function writeDatagram(descriptor: number, message: Uint8Array): Promise<void> {
  for (let left = triesMax; ; left--) {
    const error = await new Promise<NodeJS.ErrnoException | null>((resolve) => write(descriptor, message, resolve));
    if (error === null) return;
    if (error.code !== "EAGAIN" || left === 0) throw asError(error);
    await new Promise((resolve) => setTimeout(resolve, retryMs).unref());
  }
}

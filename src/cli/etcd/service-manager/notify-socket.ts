/**
 * The way to the service manager that started this process with `NOTIFY_SOCKET` (systemd, `Type=notify`).
 *
 * The socket takes datagrams, which Node cannot send to a Unix socket, and the manager asks the kernel who sent each:
 * unless the unit says `NotifyAccess=all`, only the service's own process counts, and before systemd 246 a sender that
 * has gone by the time it is looked up does not count at all. So the process is replaced once, in its first moment, by an
 * interpreter that every distribution has; that one opens the socket and is replaced by this program again, which finds
 * the socket open and writes to it itself:
 *
 *     node ─execve─► perl, opens the socket ─exec─► node      one process, one pid
 *
 * Where Node cannot do that (before 22.15), helpers send the messages.
 */
import { write } from "node:fs";
import { existsSync } from "node:fs";
import { isSea } from "node:sea";
import { asError } from "../../../base/errors.ts";
import { interpreters, sendByHelper } from "./notify-helpers.ts";

/** `pid:descriptor`, as the interpreter leaves it; the descriptor is -1 when it had no luck. */
const inheritedVariable = "QUORATE_NOTIFY_SOCKET";
/** The manager reads slowly at the start of a machine; what it does not take is tried again so often. */
const retryMs = 100;
const triesMax = 50;

/** Known to Node from 22.15 on, and not to its types yet. */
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
  if (pid !== process.pid) startAnew();
  else if (descriptor >= 0) return { send: (message) => sendBy(descriptor, Buffer.from(message)) };
  return { send: sendByHelper };
}

/** Returns when that is not possible. */
function startAnew(): void {
  const { execve } = process as unknown as { execve?: Execve };
  const interpreter = interpreters.find(({ path }) => existsSync(path));
  const script = isSea() ? [] : [...process.execArgv, process.argv[1]];
  const args = [process.execPath, ...script, ...process.argv.slice(2)];
  // Bytes that are no UTF-8 would not survive.
  if (execve === undefined || interpreter === undefined || args.some((arg) => arg.includes("\ufffd"))) return;
  const { path, flag, opener } = interpreter;
  try {
    execve.call(process, path, [path, flag, opener, ...args], process.env);
  } catch {
    // Forbidden here; helpers may be allowed.
  }
}

async function sendBy(descriptor: number, message: Uint8Array): Promise<void> {
  for (let left = triesMax; ; left--) {
    const error = await new Promise<NodeJS.ErrnoException | null>((resolve) => write(descriptor, message, resolve));
    if (error === null) return;
    if (error.code !== "EAGAIN" || left === 0) throw asError(error);
    await new Promise((resolve) => setTimeout(resolve, retryMs).unref());
  }
}

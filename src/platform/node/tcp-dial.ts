/**
 * Connects to a host that may have several addresses, some of them dead. As in Go, the other address family (IPv6 or
 * IPv4) is tried as well when the first takes longer than 300 ms or fails. Further addresses are tried at intervals
 * that fit the timeout, and no attempt is abandoned for the next. Upstream members never get past a dead first address,
 * and Node allows each only 250 ms, too little for an intercontinental round trip.
 *
 * @see Go net/dial.go, `dialParallel`; RFC 8305
 */
import type { Socket } from "node:net";
import { ipVersion } from "../../base/ip.ts";
import { timedOut } from "./network-errors.ts";

/** The head start of the first address family. */
const otherFamilyMs = 300;
/**
 * Bounds of the delay between further addresses: short enough for a client, but long enough that a distant host gets
 * only one connection.
 */
const nextMsMax = 1000;
const nextMsMin = 100;

/** One connection attempt. */
export interface Attempt {
  readonly socket: Socket;
  readonly address: string;
}

export interface DialOptions<A extends Attempt> {
  /** Not empty, in order of preference. */
  readonly addresses: readonly string[];
  /** Starts connecting. May throw. */
  readonly open: (address: string) => A;
  /** For the whole dial. With 0, each address has the system's timeout. */
  readonly timeoutMs: number;
}

/** Resolves to the first connected socket, paused, and closes the others. Rejects with the error of the first address. */
export function dialTcp<A extends Attempt>({ addresses, open, timeoutMs }: DialOptions<A>): Promise<A> {
  const order = interleaveFamilies(addresses);
  const pending = new Set<Socket>();
  const errors: unknown[] = [];
  let startedCount = 0;
  let isSettled = false;
  let nextTimer: NodeJS.Timeout | undefined;
  return new Promise((resolve, reject) => {
    const end = (settle: () => void): void => {
      if (isSettled) return;
      isSettled = true;
      clearTimeout(nextTimer);
      clearTimeout(deadline);
      for (const socket of pending) socket.destroy();
      settle();
    };
    const deadline =
      timeoutMs > 0 ? setTimeout(() => end(() => reject(errors[0] ?? timedOut(timeoutMs))), timeoutMs) : undefined;
    const tryNext = (): void => {
      clearTimeout(nextTimer);
      if (isSettled) return;
      if (startedCount === order.length) {
        if (pending.size === 0) end(() => reject(errors[0]));
        return;
      }
      const index = startedCount++;
      const fail = (error: unknown): void => {
        errors[index] = error;
        tryNext();
      };
      try {
        const attempt = open(order[index]);
        const { socket } = attempt;
        pending.add(socket);
        whenSettled(socket, (error) => {
          pending.delete(socket);
          if (error !== undefined) fail(error);
          else if (isSettled) socket.destroy();
          else end(() => resolve(attempt));
        });
        nextTimer = setTimeout(tryNext, delayMs(order, index, timeoutMs));
      } catch (error) {
        fail(error);
      }
    };
    tryNext();
  });
}

/** Calls back once: when the socket connects, or with the error that closed it. */
function whenSettled(socket: Socket, callback: (error?: Error) => void): void {
  let problem = new Error("stopped");
  const closed = (): void => callback(problem);
  // This handler stays attached, so that a late error cannot crash the process.
  socket.on("error", (error) => (problem = error));
  socket.once("close", closed);
  socket.once("connect", () => {
    socket.off("close", closed);
    socket.pause(); // nothing is read before there is an owner
    callback();
  });
}

/** The delay between the start of the attempt at `index` and the start of the next. */
function delayMs(order: readonly string[], index: number, timeoutMs: number): number {
  if (index === 0 && order.length > 1 && ipVersion(order[0]) !== ipVersion(order[1])) return otherFamilyMs;
  const shareMs = timeoutMs === 0 ? nextMsMax : timeoutMs / (order.length + 1);
  return Math.min(nextMsMax, Math.max(nextMsMin, shareMs));
}

/** Interleaves the two address families, starting with the family of the first address. */
function interleaveFamilies(addresses: readonly string[]): readonly string[] {
  const family = ipVersion(addresses[0]);
  const [same, other] = [true, false].map((isSame) =>
    addresses.filter((each) => (ipVersion(each) === family) === isSame),
  );
  return same.flatMap((each, index) => [each, ...other.slice(index, index + 1)]).concat(other.slice(same.length));
}

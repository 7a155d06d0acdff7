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

/** Head start of the first kind. */
const otherKindMs = 300;
/** Between further addresses: soon enough for a client, late enough that one that is only far away stays alone. */
const nextMsMax = 1000;
const nextMsMin = 100;

/** One connection that is being made. */
export interface Attempt {
  readonly socket: Socket;
  readonly address: string;
}

export interface DialOptions<A extends Attempt> {
  /** At least one, the preferred first. */
  readonly addresses: readonly string[];
  /** Begins to connect. May throw. */
  readonly open: (address: string) => A;
  /** For all of it; 0 = the system's, for each address. */
  readonly timeoutMs: number;
}

/** The first that is connected, paused; all others are closed. Rejects with the error of the first address. */
export function dialTcp<A extends Attempt>({ addresses, open, timeoutMs }: DialOptions<A>): Promise<A> {
  const order = alternating(addresses);
  const pending = new Set<Socket>();
  const errors: unknown[] = [];
  let begun = 0;
  let isOver = false;
  let nextTimer: NodeJS.Timeout | undefined;
  return new Promise((resolve, reject) => {
    const end = (settle: () => void): void => {
      if (isOver) return;
      isOver = true;
      clearTimeout(nextTimer);
      clearTimeout(deadline);
      for (const socket of pending) socket.destroy();
      settle();
    };
    const deadline =
      timeoutMs > 0 ? setTimeout(() => end(() => reject(errors[0] ?? timedOut(timeoutMs))), timeoutMs) : undefined;
    const tryNext = (): void => {
      clearTimeout(nextTimer);
      if (isOver) return;
      if (begun === order.length) {
        if (pending.size === 0) end(() => reject(errors[0]));
        return;
      }
      const index = begun++;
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
          else if (isOver) socket.destroy();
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

/** Calls back once: when the socket is connected, or with why it is closed. */
function whenSettled(socket: Socket, callback: (error?: Error) => void): void {
  let problem = new Error("stopped");
  const closed = (): void => callback(problem);
  // Stays: nothing that comes late may end the process.
  socket.on("error", (error) => (problem = error));
  socket.once("close", closed);
  socket.once("connect", () => {
    socket.off("close", closed);
    socket.pause(); // nothing is read before there is an owner
    callback();
  });
}

/** From the beginning of one address to that of the next. */
function delayMs(order: readonly string[], index: number, timeoutMs: number): number {
  if (index === 0 && order.length > 1 && ipVersion(order[0]) !== ipVersion(order[1])) return otherKindMs;
  const shareMs = timeoutMs === 0 ? nextMsMax : timeoutMs / (order.length + 1);
  return Math.min(nextMsMax, Math.max(nextMsMin, shareMs));
}

/** The first, then the first of the other kind, and so on in turn. */
function alternating(addresses: readonly string[]): readonly string[] {
  const kind = ipVersion(addresses[0]);
  const [same, other] = [true, false].map((isSame) =>
    addresses.filter((each) => (ipVersion(each) === kind) === isSame),
  );
  return same.flatMap((each, index) => [each, ...other.slice(index, index + 1)]).concat(other.slice(same.length));
}

/** The ways in which a client or peer stops without failing. */
import type { Socket } from "node:net";

export const misbehaviours = [
  "never reads",
  "reads one byte a second",
  "freezes",
  "half-closes",
  "sends half a request",
  "cancels in bulk",
] as const;

export type Misbehaviour = (typeof misbehaviours)[number];

/** The number of bytes that a client reads before it freezes. */
const bytesBeforeFreezing = 100_000;

/** Reads a paused socket as `misbehaviour` prescribes, after the request has been written. */
export function misread(socket: Socket, misbehaviour: Misbehaviour): void {
  if (misbehaviour === "half-closes") socket.end();
  if (misbehaviour === "reads one byte a second") everySecond(socket, () => void socket.read(1));
  if (misbehaviour !== "freezes") return;
  let left = bytesBeforeFreezing;
  socket.on("data", ({ length }: Buffer) => (left -= length) > 0 || socket.pause()).resume();
}

export function everySecond(socket: Socket, action: () => void): void {
  if (socket.destroyed) return;
  const timer = setInterval(action, 1000);
  socket.once("close", () => clearInterval(timer));
}

/** Ports of this machine that nobody listens on, for members that are tried out. */
import { createServer } from "node:net";

/** Etcd's own ports first, then the same ones further up: they are easy to recognize. */
const shifts = [0, 10_000, 20_000, 30_000, 40_000, 50_000];

/** Whether a server may listen there now. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** The first port of the list that is taken. */
export async function firstTaken(ports: readonly number[]): Promise<number | undefined> {
  for (const port of ports) if (!(await isFree(port))) return port;
  return undefined;
}

/**
 * How far a set of ports has to be moved up so that all of them are free.
 * @throws {Error} naming a port that is taken when there is no such place.
 */
export async function freeShift(ports: readonly number[]): Promise<number> {
  for (const shift of shifts) {
    if ((await firstTaken(ports.map((port) => port + shift))) === undefined) return shift;
  }
  throw new Error(`port ${await firstTaken(ports)} and the higher candidate ports are in use`);
}

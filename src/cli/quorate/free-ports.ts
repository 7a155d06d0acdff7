/** Finds free local ports for test members. */
import { createServer } from "node:net";

/** etcd's default ports first, then offsets that keep them recognizable. */
const shifts = [0, 10_000, 20_000, 30_000, 40_000, 50_000];

/** Whether a server can currently listen on the port. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** The first port in the list that is in use. */
export async function firstTaken(ports: readonly number[]): Promise<number | undefined> {
  for (const port of ports) if (!(await isFree(port))) return port;
  return undefined;
}

/**
 * The smallest offset at which all `ports` are free.
 * @throws {Error} that names a port in use if there is no such offset.
 */
export async function freeShift(ports: readonly number[]): Promise<number> {
  for (const shift of shifts) {
    if ((await firstTaken(ports.map((port) => port + shift))) === undefined) return shift;
  }
  throw new Error(`port ${await firstTaken(ports)} and the higher candidate ports are in use`);
}

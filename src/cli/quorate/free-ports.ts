/** Finds free local ports for test members. */
import { createServer } from "node:net";

/** etcd's default ports first, then offsets that keep them recognizable. */
const offsets = [0, 10_000, 20_000, 30_000, 40_000, 50_000];

/** Whether a server can currently listen on the port. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** The first port in the list that is in use. */
export async function firstPortInUse(ports: readonly number[]): Promise<number | undefined> {
  for (const port of ports) if (!(await isFree(port))) return port;
  return undefined;
}

/**
 * The smallest offset at which all `ports` are free.
 * @throws {Error} that names a port in use if there is no such offset.
 */
export async function freePortOffset(ports: readonly number[]): Promise<number> {
  for (const offset of offsets) {
    if ((await firstPortInUse(ports.map((port) => port + offset))) === undefined) return offset;
  }
  throw new Error(`port ${await firstPortInUse(ports)} and the higher candidate ports are in use`);
}

/**
 * Allocates ports for servers that start later or restart. Each process locks a block of ports and allocates from it round
 * robin, so that no other test takes a port between its allocation and its use.
 */
import { createServer, type Server } from "node:net";
import { cpus } from "node:os";

/** Below the ephemeral port range, so that no outgoing connection takes the port of a stopped member. */
const [portsFrom, portsTo] = [11_000, 32_000];
const blockSize = Math.floor((portsTo - portsFrom) / Math.max(16, 2 * cpus().length));

let block: Promise<number> | undefined;
let allocated = Math.floor(Math.random() * blockSize);

/** Allocates ports that are currently unused. */
export async function freePorts(count: number): Promise<number[]> {
  const lockPort = await (block ??= lockBlock());
  const found: number[] = [];
  while (found.length < count) {
    // Omits the last port of the block, because `quorate local-cluster` also uses the port after the given one.
    const port = lockPort + 1 + (allocated++ % (blockSize - 2));
    const probe = await tryListen(port);
    if (probe === undefined) continue;
    await new Promise((resolve) => probe.close(resolve));
    found.push(port);
  }
  return found;
}

/**
 * Listens on the first port of a block until the process exits, and returns that port. `VITEST_POOL_ID` cannot select the
 * block: it repeats in concurrent runs, and among the workers of one run after its first project.
 */
async function lockBlock(): Promise<number> {
  for (let port = portsFrom; port + blockSize <= portsTo; port += blockSize) {
    if ((await tryListen(port))?.unref() !== undefined) return port;
  }
  throw new Error(`all ports from ${portsFrom} to ${portsTo} are reserved by other tests; lower --maxWorkers`);
}

function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy());
  return new Promise((resolve) => {
    server.once("error", () => resolve(undefined));
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}

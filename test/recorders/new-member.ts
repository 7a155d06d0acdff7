/** Runs an upstream member on an empty data directory. */
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { clusterVersionIsSet, type Upstream } from "./upstream.ts";

export async function withNewMember<T>(
  upstream: Upstream,
  args: readonly string[],
  use: (server: ServerProcess) => Promise<T>,
): Promise<T> {
  const dataDir = temporaryFolder();
  let server: ServerProcess | undefined;
  try {
    server = await ServerProcess.start({ command: upstream.etcd, dataDir, args });
    await clusterVersionIsSet(server.endpoint, upstream);
    return await use(server);
  } finally {
    await server?.kill();
    removeFolder(dataDir);
  }
}

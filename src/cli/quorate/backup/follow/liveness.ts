/** What only a new container repairs: the follower still has files that the host has replaced, such as a renewed certificate. */
import type { ConnectionCause } from "../../../../client/client-error.ts";
import type { Client } from "../../../../client/tools/client.ts";
import type { Logger } from "../../../../platform/logger.ts";
import { StaleMounts } from "./stale-mounts.ts";

const certificateCauses: readonly ConnectionCause["kind"][] = ["unknown-ca", "client-certificate-rejected"];

/** Resolves to the reason for a restart, if there is one. */
export type Liveness = () => Promise<string | undefined>;

export async function watchLiveness(
  { tlsFiles, otherPaths }: { readonly tlsFiles: readonly string[]; readonly otherPaths: readonly string[] },
  client: Pick<Client, "connectionCauses">,
  log: Logger,
): Promise<Liveness> {
  const mounts = await StaleMounts.watch([...tlsFiles, ...otherPaths]);
  const findReason: Liveness = async () => {
    const path = await mounts.replaced();
    if (path !== undefined) return `the source of the mount with ${path} was renamed or replaced`;
    // A mount shows nothing if the host's path is a symbolic link that now leads elsewhere.
    if (!tlsFiles.some((file) => mounts.isBindMounted(file))) return undefined;
    const cause = (await client.connectionCauses()).find(({ kind }) => certificateCauses.includes(kind));
    return cause && `the mounted certificate files may be outdated: ${cause.text}`;
  };
  let logged: string | undefined;
  return async () => {
    const reason = await findReason();
    if (reason !== undefined && reason !== logged) log.warn("the follower's container needs a restart", { reason });
    return (logged = reason);
  };
}

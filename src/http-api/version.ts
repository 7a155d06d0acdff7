/** `/version`: the server, cluster and storage versions. */
import type { Handler } from "./handler.ts";
import { onlyGet, sendJson } from "./responses.ts";

export interface Versions {
  readonly server: string;
  /** Undefined until the cluster version has been decided. */
  readonly cluster: string | undefined;
  /** Undefined if the database has no storage version. */
  readonly storage: string | undefined;
}

export function versionHandler(versions: () => Versions): Handler {
  return (request, response) => {
    if (!onlyGet(request, response)) return;
    const { server, cluster, storage } = versions();
    const body = { etcdserver: server, etcdcluster: cluster ?? "not_decided", storage: storage ?? "unknown" };
    sendJson(response, 200, JSON.stringify(body));
  };
}

import type { Client } from "../../../client/tools/client.ts";

/** The console's access to the cluster. */
export interface Connection {
  readonly endpoints: readonly string[];
  /** From `--user` or the client certificate. */
  readonly user: string | undefined;
  readonly timeoutMs: number;
  /** The shared client of all endpoints. Rejects while it cannot authenticate. */
  client(): Promise<Client>;
}

/** Checks that a voter has a quorum, with a linearizable read. */
import { ClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { auditRefusalMessage } from "../../wire/audit-refusal.ts";
import { type Connections, isDenied } from "./connections.ts";

/** A member checks permissions after the read index, so a denied read proves a quorum too. */
export async function probeQuorum(connections: Connections, endpoint: string, key: string): Promise<boolean> {
  try {
    await connections.call(endpoint, methods.range, { key: Buffer.from(key), countOnly: true });
    return true;
  } catch (error) {
    if (!(error instanceof ClientError) || error.description !== auditRefusalMessage) return isDenied(error);
    // A strict audit log never refuses the member list.
    return connections.call(endpoint, methods.memberList, { linearizable: true }).then(() => true, isDenied);
  }
}

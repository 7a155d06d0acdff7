/**
 * Directs a client's requests to a member that responds. A frozen or partitioned member keeps its connection until the keepalive
 * fails, so taking the endpoints in turn would send it a share of the requests meanwhile.
 */
import { methods } from "../../../client/methods.ts";
import type { Client } from "../../../client/tools/client.ts";
import { sleep } from "../../../platform/sleep.ts";
import { apiErrorOf } from "./api-error.ts";

/** Longer than an election with the default timeouts. */
const quorumTimeoutMs = 2_500;
/** How long the member chosen last has to respond before the others are asked too. */
const headStartMs = 200;

/** Prefers a member that has a quorum. @returns whether one has. @throws {ClientError} if no member responds. */
export async function chooseMember(client: Client, timeoutMs: number): Promise<boolean> {
  try {
    await preferFirstResponder(client, true, Math.min(timeoutMs, quorumTimeoutMs));
    return true;
  } catch {
    await preferFirstResponder(client, false, timeoutMs);
    return false;
  }
}

async function preferFirstResponder(client: Client, linearizable: boolean, timeoutMs: number): Promise<void> {
  const { channel, endpoints } = client;
  const done = new AbortController();
  const { signal } = done;
  const last = channel.preferred;
  const probe = async (endpoint: string): Promise<string> => {
    if (last !== undefined && endpoint !== last) await sleep(channel.clock, headStartMs, signal);
    signal.throwIfAborted();
    // Unlike a key, the member list needs no permission. If the user is rejected, the caller's own request reports it.
    await client.call(methods.memberList, { linearizable }, { endpoint, timeoutMs, signal }).catch((error: unknown) => {
      if (apiErrorOf(error).kind !== "not-permitted") throw error;
    });
    return endpoint;
  };
  try {
    channel.preferred = await Promise.any(endpoints.map(probe));
  } catch (error) {
    throw (error as AggregateError).errors[0];
  } finally {
    done.abort();
  }
}

/** The cluster cannot be bootstrapped from the discovery service's data; retrying does not help. */
import { messageOf } from "../base/errors.ts";
export class DiscoveryError extends Error {
  override readonly name = "DiscoveryError";

  constructor(cause: unknown) {
    super(`failed to join discovery cluster (${messageOf(cause)})`, { cause });
  }
}

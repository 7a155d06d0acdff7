/**
 * Rejects settings that etcd has and this version does not implement. Accepting and ignoring them would be worse than
 * failing to start.
 */
import type { FlagValues } from "./flags.ts";

/** The reason why the member cannot start with these settings, or undefined. */
export function unsupportedFlagError(values: FlagValues): string | undefined {
  if (values["discovery-proxy"] !== "" && values.discovery.startsWith("https:")) {
    return "--discovery-proxy cannot be used yet with an https URL in --discovery; use an http URL or no proxy";
  }
  return undefined;
}

/**
 * Rejects settings that etcd has and this version does not implement. Accepting and ignoring them would be worse than
 * failing to start.
 */
import type { FlagValues } from "./flags.ts";

/**
 * The reason why the member cannot start with these settings, or undefined.
 *
 * @param runtime - version of Node.js, as `process.versions.node`.
 */
export function unsupportedFlagError(values: FlagValues, runtime: string): string | undefined {
  if (values["discovery-proxy"] !== "" && values.discovery.startsWith("https:")) {
    return "--discovery-proxy cannot be used yet with an https URL in --discovery; use an http URL or no proxy";
  }
  if (values["socket-reuse-port"] && !canReusePort(runtime)) {
    return `--socket-reuse-port cannot be used yet: it needs Node.js 22.12 or newer (23.1 or newer for 23); this is ${runtime}`;
  }
  return undefined;
}

/** Whether this Node.js version supports SO_REUSEPORT. */
function canReusePort(runtime: string): boolean {
  const [major, minor] = runtime.split(".").map(Number);
  return major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
}

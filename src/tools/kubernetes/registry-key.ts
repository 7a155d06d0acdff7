/**
 * The layout of the API server's keys below its `--etcd-prefix`. It identifies an object whose value is encrypted.
 *
 *     RESOURCE[/NAMESPACE]/NAME           built-in resources
 *     services/specs/NAMESPACE/NAME       and services/endpoints
 *     GROUP/RESOURCE[/NAMESPACE]/NAME     custom resources; only a group contains a dot
 */

export const defaultEtcdPrefix = "/registry";

export interface RegistryKey {
  /** Such as `pods`, `services/specs` or `example.com/widgets`. */
  readonly resource: string;
  /** Empty for a cluster-scoped object. */
  readonly namespace: string;
  readonly name: string;
}

/** @param etcdPrefix - without a trailing slash. @returns undefined for a key that is not laid out like an object's. */
export function parseRegistryKey(key: string, etcdPrefix: string): RegistryKey | undefined {
  if (!key.startsWith(`${etcdPrefix}/`)) return undefined;
  const segments = key.slice(etcdPrefix.length + 1).split("/");
  const resource = segments.splice(0, segments[0] === "services" || segments[0].includes(".") ? 2 : 1).join("/");
  if (segments.length === 1) return { resource, namespace: "", name: segments[0] };
  return segments.length === 2 ? { resource, namespace: segments[0], name: segments[1] } : undefined;
}

/** As the API server normalizes it: one leading slash, no trailing slash. */
export function normalizeEtcdPrefix(prefix: string): string {
  return `/${prefix}`.replace(/\/+/g, "/").replace(/\/$/, "");
}

import { isV37OrLater, parseVersion } from "../../membership/version.ts";

export { apiVersion, etcdVersion } from "../../membership/version.ts";

/**
 * etcd's tools changed their output style in 3.7. quorate's tools use that style only for clusters and files of 3.7 or
 * later.
 */
export function usesV37Style(storageVersion: string): boolean {
  return isV37OrLater(parseVersion(storageVersion));
}

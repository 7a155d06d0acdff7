import { isOlderMinor, parseVersion } from "../../membership/version.ts";

export { apiVersion, etcdVersion } from "../../membership/version.ts";

/** From 3.7 on etcd's tools draw other tables. Ours do so for clusters and files of that version, and leave the others as they were. */
export function hasNewForms(storageVersion: string): boolean {
  const version = parseVersion(storageVersion);
  return version !== undefined && !isOlderMinor(version, { major: 3, minor: 7, patch: 0 });
}

/** Versions as etcd compares them: `major.minor.patch`. Anything after a dash or plus is ignored. */

export interface Version {
  readonly major: number;
  readonly minor: number;
  readonly patch: number;
}

/** To select a behavior, compare with a named release: `defaultVersion` and `newestVersion` will move. */
export const v36: Version = { major: 3, minor: 6, patch: 18 };
export const v37: Version = { major: 3, minor: 7, patch: 5 };
/** The etcd releases whose behavior and formats quorate implements, oldest first. */
export const releases: readonly Version[] = [v36, v37];
/** The release that a member reports unless a newer one is required. @alias */
export const defaultVersion = v36;
export const newestVersion = releases[releases.length - 1];
/** What `--version` prints. Scripts use it to decide which flags and methods exist. */
export const etcdVersion = formatVersion(defaultVersion);
export const apiVersion = formatMinor(defaultVersion);
/** The cluster version that is chosen while the members' versions are unknown. */
export const minClusterVersion: Version = { major: 3, minor: 0, patch: 0 };

/** Accepts `3.6.17`, and `3.6` as `3.6.0`. Undefined for anything else. */
export function parseVersion(text: string): Version | undefined {
  const match = /^(\d{1,6})\.(\d{1,6})(?:\.(\d{1,6})(?:[-+].*)?)?$/.exec(text);
  if (match === null) return undefined;
  return { major: Number(match[1]), minor: Number(match[2]), patch: Number(match[3] ?? 0) };
}

export function formatVersion(version: Version): string {
  return `${version.major}.${version.minor}.${version.patch}`;
}

/** Formats as `3.6`, the form in which logs and metrics show a cluster version. */
export function formatMinor(version: Version): string {
  return `${version.major}.${version.minor}`;
}

/** Negative, zero or positive. */
export function compareVersions(a: Version, b: Version): number {
  return a.major - b.major || a.minor - b.minor || a.patch - b.patch;
}

/** `version` without its patch level: the form that cluster and storage versions have. */
export function toMinor(version: Version): Version {
  return { major: version.major, minor: version.minor, patch: 0 };
}

/** Whether `version` selects etcd 3.7's behaviour where it differs from 3.6's. */
export function isV37OrLater(version: Version | undefined): boolean {
  return version !== undefined && !isOlderMinor(version, v37);
}

/** The oldest release that supports all of these versions, or else the newest. */
export function releaseFor(required: readonly (Version | undefined)[]): Version {
  const supportsAll = (release: Version): boolean =>
    required.every((version) => version === undefined || !isOlderMinor(release, version));
  return releases.find(supportsAll) ?? newestVersion;
}

/** True when `version` is older than `other` by at least one minor. */
export function isOlderMinor(version: Version, other: Version): boolean {
  return compareVersions(toMinor(version), toMinor(other)) < 0;
}

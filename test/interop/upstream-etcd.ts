/**
 * Locates the upstream etcd binaries of a release. A suite that needs them is skipped with a message if they are
 * missing.
 */
import { externalProgram } from "../support/process.ts";

export type Release = "3.5" | "3.6" | "3.7";
/** Only the tests in `prerelease/` run it. */
export type Prerelease = "3.8";

export const releases: readonly Release[] = ["3.5", "3.6", "3.7"];

/** For slow suites: all releases, or only `sample` under `QUORATE_SAMPLE=1`, which the default CI run sets. */
export function releasesOr(sample: Release): readonly Release[] {
  return process.env["QUORATE_SAMPLE"] === "1" ? [sample] : releases;
}

export type Implementation = "upstream" | "quorate";

/**
 * For scenarios that run on each implementation separately. `QUORATE_IMPLEMENTATION` selects one, so that CI repeats the
 * upstream runs only when a scenario or a pinned version changes.
 */
export function implementations(): readonly Implementation[] {
  const selected = process.env["QUORATE_IMPLEMENTATION"];
  if (selected === undefined) return ["upstream", "quorate"];
  if (selected === "upstream" || selected === "quorate") return [selected];
  throw new Error('QUORATE_IMPLEMENTATION must be "upstream" or "quorate"');
}

export interface UpstreamEtcd {
  readonly release: Release | Prerelease;
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdutl: string;
}

/** Undefined if one of the binaries is missing. */
export function upstreamEtcd(release: Release | Prerelease): UpstreamEtcd | undefined {
  const suffix = release.replace(".", "");
  const [etcd, etcdctl, etcdutl] = ["etcd", "etcdctl", "etcdutl"].map((name) => externalProgram(name + suffix));
  if (etcd === undefined || etcdctl === undefined || etcdutl === undefined) return undefined;
  return { release, etcd, etcdctl, etcdutl };
}

/** The binaries of a release. @throws if they are missing, in which case the suite should have been skipped. */
export function requireUpstreamEtcd(release: Release | Prerelease): UpstreamEtcd {
  const found = upstreamEtcd(release);
  if (found === undefined)
    throw new Error(`upstream etcd ${release} is not installed: run node scripts/fetch-peers.ts`);
  return found;
}

/** Title of a suite, with the reason when it is skipped. */
export function titleFor(release: Release | Prerelease, title: string): string {
  const missing =
    upstreamEtcd(release) === undefined ? " (skipped: node scripts/fetch-peers.ts installs upstream etcd)" : "";
  return `upstream etcd ${release}: ${title}${missing}`;
}

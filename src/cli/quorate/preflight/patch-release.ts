/**
 * Warns about an upstream member that lacks patch releases. quorate behaves as the newest ones do, and relies on their repairs of
 * stored data. The releases are those known when quorate was released, so the check needs no network access.
 */
import {
  compareVersions,
  formatVersion,
  isOlderMinor,
  parseVersion,
  releases,
  type Version,
} from "../../../membership/version.ts";
import type { MemberSummary } from "../../../tools/diagnosis/types.ts";
import type { Finding } from "./finding.ts";

/** One for each supported minor version, oldest first. */
const newestPatches: readonly Version[] = [{ major: 3, minor: 5, patch: 37 }, ...releases];

/** An earlier quorate release reports an earlier patch release too, but does not need this step. */
export function checkPatchRelease(member: Pick<MemberSummary, "name" | "product" | "version">): Finding[] {
  const version = parseVersion(member.version ?? "");
  if (version === undefined || member.product === "quorate") return [];
  const wanted = newestPatches.find((patch) => !isOlderMinor(patch, version));
  if (wanted === undefined || compareVersions(version, wanted) >= 0) return [];
  const text =
    `${member.name} runs etcd ${member.version}: upgrade etcd to its newest patch release, ${formatVersion(wanted)} or later, ` +
    "before you add or switch to quorate (see docs/operations/upgrade.md#upgrade-etcd-first)";
  return [{ verdict: "warn", text }];
}

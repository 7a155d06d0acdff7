/** Gathers what `doctor` and `preflight` check: two observations of the cluster, and the local files that the user names. */
import { setTimeout as sleep } from "node:timers/promises";
import { listBackups } from "../../../backup/catalog.ts";
import type { BackupDirectory } from "../../../tools/diagnosis/checks/backups.ts";
import type { CertificateUse } from "../../../tools/diagnosis/checks/certificates.ts";
import type { Inspector, WindowOption } from "../../../tools/diagnosis/inspector.ts";
import { isRunning, type Observation } from "../../../tools/diagnosis/observation.ts";
import type { Disk } from "../../../platform/disk.ts";
import { readExpiry } from "../../../platform/node/certificate-expiry.ts";
import type { Context } from "../../etcdctl/connect.ts";

/** A little more than the second that the library needs between two samples. */
export const samplePauseMs = 1_100;

/** Lag, and every rate of an upstream member, is the difference between two observations. */
export async function observeTwice(inspector: Inspector, options: WindowOption): Promise<Observation> {
  const first = await inspector.observe(options);
  if (!first.members.some(isRunning)) return first;
  await sleep(samplePauseMs);
  return inspector.observe(options);
}

/** @param clusterId - hexadecimal; undefined accepts a backup of any cluster. */
export function readBackupDirectory(disk: Disk, path: string, clusterId: string | undefined): BackupDirectory {
  const newest = listBackups(disk, path).findLast(
    (backup) =>
      backup.facts !== undefined &&
      backup.facts.unconfirmed !== true &&
      (clusterId === undefined || backup.clusterId === clusterId),
  );
  return { path, newest: newest?.facts && { name: newest.name, createdAt: Date.parse(newest.facts.createdAt) } };
}

export async function ownCertificates({ security }: Context): Promise<CertificateUse[]> {
  const files = [
    ["--cert", security?.certFile, "chain"],
    ["--cacert", security?.caFile, "authorities"],
  ] as const;
  const uses: CertificateUse[] = [];
  for (const [use, path, kind] of files) {
    const expiry = path === undefined ? undefined : await readExpiry(path, kind);
    if (expiry !== undefined) uses.push({ use, path, ...expiry });
  }
  return uses;
}

/** Judges the snapshot that a `--from` with a local file or a directory of snapshots stands for. */
import { basename, join } from "node:path";
import { listAllBackups, parseBackupName } from "../../backup/catalog.ts";
import { judgeBackup, judgeFile } from "../../backup/judgement/evidence.ts";
import { isContradicted, type Judgement } from "../../backup/judgement/judge.ts";
import { refusalOf } from "../../backup/judgement/refusal.ts";
import { parseId } from "../../membership/member.ts";
import type { Disk } from "../../platform/disk.ts";
import { newestBackup } from "./open-sources.ts";

export interface SelectedBackup {
  readonly path: string;
  readonly clusterId: bigint | undefined;
  /** `--base` has selected it in a directory. */
  readonly isNamed: boolean;
  readonly warnings: readonly string[];
}

/**
 * @param base - `--base`.
 * @returns undefined for a directory without backups. @throws {Refusal} if a directory's newest backup is contradicted.
 */
export function selectBackup(disk: Disk, path: string, base: string | undefined): SelectedBackup | undefined {
  if (!disk.stat(path).isDirectory)
    return { path, clusterId: undefined, isNamed: false, warnings: warningsOf(judgeFile(disk, path)) };
  const backups = listAllBackups(disk, path);
  const named = backups.find(({ name }) => base !== undefined && name === basename(base));
  if (named !== undefined) {
    const file = join(path, named.name);
    return {
      path: file,
      clusterId: parseId(named.clusterId),
      isNamed: true,
      warnings: warningsOf(judgeBackup(named, backups)),
    };
  }
  const newest = newestBackup(disk, path);
  const backup = backups.find(({ name }) => name === basename(newest?.path ?? ""));
  if (newest === undefined || backup === undefined) return undefined;
  if (base !== undefined) throw new Error(`${path} has no snapshot ${JSON.stringify(base)}`);
  const judgement = judgeBackup(backup, backups);
  if (!isContradicted(judgement)) return { ...newest, isNamed: false, warnings: [newest.warning ?? []].flat() };
  const own = backups.filter(({ clusterId }) => clusterId === backup.clusterId);
  const usable = own.findLast((each) => judgeBackup(each, backups).verdict !== "bad");
  const choices = own
    .filter((each) => each === usable || judgement.reason.includes(each.name))
    .map((each) => ({
      description: `the snapshot of revision ${parseBackupName(each.name)?.revision} (${judgeBackup(each, backups).verdict})`,
      flags: { base: each.name },
    }));
  throw refusalOf(`the latest state in ${path}`, judgement, choices);
}

function warningsOf(judgement: Judgement | undefined): string[] {
  return judgement !== undefined && isContradicted(judgement) ? [judgement.reason] : [];
}

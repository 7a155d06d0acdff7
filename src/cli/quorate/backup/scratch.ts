/** A private directory for unencrypted copies of a database, removed when the command ends. */
import { existsSync, lstatSync, mkdtempSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { messageOf } from "../../../base/errors.ts";
import { containsPath } from "../../../base/file-path.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { badArguments } from "../../shared/failure.ts";

const prefix = ".verifying-quorate-";
/** Longer than any backup or verification takes. */
const staleAgeMs = 24 * 3_600_000;

/** @param parent - empty: the system's temporary directory. */
export function withScratch<Result>(parent: string, work: (directory: string) => Promise<Result>): Promise<Result> {
  const directory = makeScratch(parent || tmpdir());
  removeStale(dirname(directory));
  return withCleanup(
    () => rmSync(directory, { recursive: true, force: true }),
    () => work(directory),
  );
}

function makeScratch(parent: string): string {
  try {
    return mkdtempSync(join(parent, prefix));
  } catch (cause) {
    throw new Error(
      `cannot create a scratch directory in ${parent}: ${messageOf(cause)}; set TMPDIR or --scratch-dir`,
      { cause },
    );
  }
}

/** Removes what killed commands of this user have left. */
function removeStale(parent: string): void {
  try {
    for (const name of readdirSync(parent).filter((each) => each.startsWith(prefix))) {
      const { uid, mtimeMs } = lstatSync(join(parent, name));
      if (uid === (process.geteuid?.() ?? uid) && Date.now() - mtimeMs > staleAgeMs)
        rmSync(join(parent, name), { recursive: true, force: true });
    }
  } catch {
    // The parent may be unreadable, or another command may be removing the same directory.
  }
}

/**
 * Keeps plain data out of a directory with encrypted backups, which may be a share or be copied off site.
 *
 * @param directory - where the data would be written; empty: the system's temporary directory.
 * @param flag - selects another directory.
 * @throws {CommandFailure}
 */
export function requireOutside(repository: string, directory: string, flag: string): void {
  const path = directory || tmpdir();
  const real = (each: string): string => (existsSync(each) ? realpathSync(each) : each);
  if (containsPath(real(repository.replace(/^file:\/\//i, "")), real(path)))
    throw badArguments(
      `${real(path)} would hold unencrypted data: give a --${flag} outside the encrypted backups in ${repository}`,
    );
}

/** A private directory for unencrypted copies of a database, removed when the command ends. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { withCleanup } from "../../shared/clean-up.ts";

/** @param parent - empty: the system's temporary directory. */
export function withScratch<Result>(parent: string, work: (directory: string) => Promise<Result>): Promise<Result> {
  const directory = mkdtempSync(join(parent || tmpdir(), ".verifying-quorate-"));
  return withCleanup(
    () => rmSync(directory, { recursive: true, force: true }),
    () => work(directory),
  );
}

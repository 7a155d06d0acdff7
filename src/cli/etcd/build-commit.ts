/** The commit that this program was built from. It is kept outside the bundle, so that a new commit needs no new bundle or compile cache. */
import { readFileSync } from "node:fs";
import { getAsset, isSea } from "node:sea";

/** Written by `recordCommit` in scripts/setup.ts. */
const fileName = "commit.txt";

/** @returns the commit's hash, followed by `-dirty` if the sources differed from it; or `unknown`. */
export function buildCommit(): string {
  try {
    return (isSea() ? getAsset(fileName, "utf8") : readFileSync(new URL(fileName, import.meta.url), "utf8")).trim();
  } catch {
    return "unknown";
  }
}

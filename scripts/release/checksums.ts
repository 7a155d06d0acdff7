/** SHA256SUMS, in the format of sha256sum. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const checksumsName = "SHA256SUMS";

/** Covers every other file below `folder`. */
export function writeChecksums(folder: string): void {
  const digest = (path: string): string => createHash("sha256").update(readFileSync(path)).digest("hex");
  const lines = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path !== checksumsName && statSync(join(folder, path)).isFile())
    .toSorted()
    .map((path) => `${digest(join(folder, path))}  ${path}\n`);
  writeFileSync(join(folder, checksumsName), lines.join(""));
}

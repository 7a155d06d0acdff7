/** The sections of CHANGELOG.md. A heading is `## Unreleased` or `## VERSION (DATE)`. */
import { readFileSync } from "node:fs";

export const changelogPath = "CHANGELOG.md";

function sections(): { heading: string; body: string }[] {
  const parts = readFileSync(changelogPath, "utf8").split(/^## /m).slice(1);
  return parts.map((part) => ({ heading: part.split("\n", 1)[0], body: part.replace(/.*/, "").trim() }));
}

/** @returns the changelog in which the first section, `Unreleased`, has become the version's. */
export function withRelease(version: string, date: string): string {
  const first = sections().at(0);
  if (first?.heading !== "Unreleased") throw new Error(`the first section of ${changelogPath} is not "Unreleased"`);
  if (first.body === "") throw new Error(`the section "Unreleased" of ${changelogPath} is empty`);
  return readFileSync(changelogPath, "utf8").replace(/^## Unreleased$/m, `## ${version} (${date})`);
}

/** @param filesUrl - the URL of the repository's files, which replaces the base of relative links. */
export function releaseNotes(version: string, filesUrl: string): string {
  const section = sections().find(({ heading }) => heading.startsWith(`${version} (`));
  if (section === undefined) throw new Error(`${changelogPath} has no section for ${version}`);
  return section.body.replaceAll(
    /\]\((?![a-z]+:)(#?)/g,
    (_, hash) => `](${filesUrl}/${hash ? `${changelogPath}#` : ""}`,
  );
}

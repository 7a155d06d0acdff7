/** attacks.md names a test for every attack. This checks that those tests exist, so the tables cannot go stale. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const root = join(import.meta.dirname, "..", "..");
const text = readFileSync(join(import.meta.dirname, "attacks.md"), "utf8");

/** The table rows under a heading, without the header row. */
function rowsBelow(heading: string): string[] {
  const section = text.split(/^## /m).find((part) => part.startsWith(heading)) ?? "";
  return section
    .split("\n")
    .filter((line) => line.startsWith("|"))
    .slice(2);
}

const named = [...text.matchAll(/`([\w./-]+\.test\.ts) › ([^`]+)`/g)].map(([, file, title]) => [file, title] as const);

test("the document names more than 50 tests", () => {
  expect(named.length).toBeGreaterThan(50);
});

test.each(named)("%s › %s exists", (file, title) => {
  expect(readFileSync(join(root, file), "utf8")).toContain(title);
});

test.each(["Published advisories of etcd", "What was tried"])(
  "every row of “%s” names a test or is marked as not applicable",
  (heading) => {
    const rows = rowsBelow(heading);
    expect(rows.length).toBeGreaterThan(15);
    for (const row of rows) expect(row).toMatch(/\.test\.ts › |\| not to be attacked \|$/);
  },
);

test("every advisory that the manual names has a row", () => {
  const manual = readFileSync(join(root, "docs", "security.md"), "utf8");
  const identifiers = manual.match(/\b(?:CVE|GHSA|TOB)(?:-\w+)+/g) ?? [];
  const listed = rowsBelow("Published advisories of etcd").map((row) => row.split("|")[1]);
  expect(identifiers.length).toBeGreaterThan(0);
  for (const identifier of identifiers) expect(listed.join()).toContain(identifier);
});

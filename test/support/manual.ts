/** Checks that an installation contains the pages that its programs and deployment files cite. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { resolves } from "../../scripts/docs/links.ts";
import { root } from "./process.ts";

/** Such as `docs/operations/corruption.md#no-majority`. */
export function citedPages(): string[] {
  const files = ["deploy", "dist/tools"].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
      .filter((name) => /\.(cjs|json|md|service|tpl|txt|yaml)$/.test(name))
      // The AWS SDK cites its own manual.
      .filter((name) => name !== "s3.cjs")
      .map((name) => join(root, folder, name)),
  );
  // The bundler wraps long strings.
  const cited = files.flatMap(
    (file) =>
      readFileSync(file, "utf8")
        .replaceAll("\\\n", "")
        .match(/(?<![\w/])docs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [],
  );
  expect(cited).toEqual(
    expect.arrayContaining([
      "docs/operations/troubleshooting.md#quoratenoquorum",
      "docs/operations/corruption.md#no-majority",
    ]),
  );
  return [...new Set(cited)];
}

export function expectManual(installation: string): void {
  expect(citedPages().filter((link) => !resolves(join(installation, "README.md"), link))).toEqual([]);
}

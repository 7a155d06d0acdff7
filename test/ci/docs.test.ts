/** The tools behind `npm run docs`. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { brokenLinks } from "../../scripts/docs/links.ts";
import { table } from "../../scripts/docs/markdown.ts";
import { metricsPage } from "../../scripts/docs/metrics.ts";
import { startCluster } from "../../src/testing/index.ts";

test("reports links to missing files and headings, and missing paths", () => {
  const root = mkdtempSync(join(tmpdir(), "quorate-docs-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, "docs"));
  writeFileSync(join(root, "docs/a.md"), "# The `--join` flag, explained\n## Twice\n## Twice\n```sh\n# comment\n```\n");
  const lines = [
    "# Top",
    "[a](docs/a.md#the---join-flag-explained) [b](docs/a.md#twice-1) [c](#top) [d](docs) [e](https://example.invalid/x)",
    "`docs/a.md` `[f](code.md)`",
    "```",
    "[g](fenced.md)",
    "```",
    "[h](docs/b.md) [`i`](docs/a.md#comment) ![j](j.png) `src/gone.ts`",
    "[k]: #bottom",
  ];
  writeFileSync(join(root, "README.md"), lines.join("\n"));
  expect(brokenLinks(root, ["README.md"])).toEqual([
    "README.md:7: docs/b.md does not exist",
    "README.md:7: docs/a.md#comment does not exist",
    "README.md:7: j.png does not exist",
    "README.md:7: src/gone.ts does not exist",
    "README.md:8: #bottom does not exist",
  ]);
});

test("keeps a pipe and a line break inside their table cell", () => {
  expect(table(["A"], [["x|y\n  z"]])).toBe("| A |\n|---|\n| x\\|y z |");
});

test("the metrics reference agrees with a running leader on types, labels and constants", async () => {
  const rows = metricsPage().matchAll(/^\| `(\w+)` \| (\w+) \| (.*?) \| (.*) \|$/gm);
  const documented = new Map([...rows].map(([, name, type, labels, text]) => [name, { type, labels, text }]));
  const cluster = await startCluster({ size: 3, flags: ["--metrics=extensive"] });
  onTestFinished(() => cluster.close());
  await cluster.client.put("key", "value");
  await cluster.client.get("key");
  const scraped = await (await fetch(`${(await cluster.waitForLeader()).endpoint}/metrics`)).text();
  const families = [...scraped.matchAll(/^# TYPE (\w+) (\w+)\n\w+(?:\{(.*)\})? (\S+)$/gm)];
  expect(families.length).toBeGreaterThan(100);
  for (const [, name, type, labelText = "", value] of families) {
    const labels = [...labelText.matchAll(/(\w+)="[^"]*"/g)]
      .filter(([, label]) => label !== "le" && label !== "quantile")
      .map(([, label]) => `\`${label}\``);
    expect(documented.get(name), name).toMatchObject({ type, labels: labels.join(", ") });
    const constant = /\*\*Constant\*\* (-?\d+)/.exec(documented.get(name)!.text)?.[1];
    if (constant !== undefined) expect(value, name).toBe(constant);
  }
});

/**
 * `npm run docs` writes the generated reference pages and reports broken links in all pages. With `--check` it writes nothing,
 * and fails on a stale page or a broken link. The working directory must be the root of the repository.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { commandsPage } from "./commands.ts";
import { configurationPage } from "./configuration.ts";
import { brokenLinks } from "./links.ts";
import { withMemberFiles } from "./member-files.ts";
import { metricsPage } from "./metrics.ts";

const { check } = parseArgs({ options: { check: { type: "boolean" } } }).values;

const generated = {
  "docs/reference/configuration.md": configurationPage(),
  "docs/reference/metrics.md": metricsPage(),
  "docs/reference/quorate-cli.md": commandsPage(),
  "docs/internals/storage.md": withMemberFiles(readFileSync("docs/internals/storage.md", "utf8")),
};

const problems: string[] = [];
for (const [path, text] of Object.entries(generated)) {
  if (existsSync(path) && readFileSync(path, "utf8").replaceAll("\r\n", "\n") === text) continue;
  if (check === true) problems.push(`${path} is stale: run "npm run docs"`);
  else writeFileSync(path, text);
}

const nested = ["docs", "deploy", "src", "test", "sim", "bench", "scripts"].flatMap((folder) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" }).map((name) => join(folder, name)),
);
const pages = [...readdirSync("."), ...nested].filter((path) => path.endsWith(".md") && !path.includes("node_modules"));
problems.push(...brokenLinks(".", pages));

for (const problem of problems) console.error(problem);
console.log(`${pages.length} pages, ${problems.length} problems`);
if (check === true && problems.length > 0) process.exitCode = 1;

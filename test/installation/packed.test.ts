/** The output of `npm pack`: what it installs, its SBOM, and an application that uses it directly and bundled. */
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { gunzipSync } from "node:zlib";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readSbom, sbomPath } from "../../scripts/sbom/document.ts";
import { expectManual } from "../support/manual.ts";
import { root, runAsync } from "../support/process.ts";
import { Project } from "./application.ts";

const project = new Project();
const installed = (path: string): string => join(project.folder, "node_modules/quorate", path);
const sbomEntries = (): string[] =>
  readSbom(installed(sbomPath))
    .components.map(({ name, version }) => `${name} ${version}`)
    .toSorted();

beforeAll(() => project.install());
afterAll(() => project[Symbol.asyncDispose]());

test("no other package is installed", () => {
  expect(readdirSync(join(project.folder, "node_modules")).filter((name) => !name.startsWith("."))).toEqual([
    "quorate",
  ]);
});

test("the manual is installed", () => expectManual(installed(".")));

test("the SBOM lists the libraries of every bundle, and no build tool", () => {
  const licensed = readFileSync(installed("dist/THIRD-PARTY-LICENSES.txt"), "utf8").match(
    /^\S+ \d+\.\d+\.\S+(?= \()/gm,
  );
  expect(sbomEntries()).toEqual(licensed?.toSorted());
  const names = sbomEntries().map((entry) => entry.split(" ")[0]);
  expect(names).toEqual(expect.arrayContaining(["@bufbuild/protobuf", "bcryptjs", "@aws-sdk/client-s3", "preact"]));
  expect(names).not.toContain("esbuild");
});

test.concurrent("the audit submits exactly the SBOM's libraries, and fails on an advisory", async () => {
  const advisory = { id: 1, title: "a flaw in yaml", severity: "high", url: "", vulnerable_versions: "*" };
  let submitted: Record<string, string[]> = {};
  const registry = createServer((request, response) => {
    if (request.method !== "POST") return void response.writeHead(404).end("{}");
    void buffer(request).then((body) => {
      submitted = JSON.parse(gunzipSync(body).toString()) as typeof submitted;
      response.end(JSON.stringify({ yaml: [advisory] }));
    });
  });
  await once(registry.listen(0, "127.0.0.1"), "listening");
  try {
    const url = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;
    const args = ["run", `--prefix=${root}`, "audit:bundled", "--", `--registry=${url}`];
    const { code, stdout } = await runAsync("npm", args, {
      HOME: project.folder,
      npm_config_update_notifier: "false",
    });
    expect(stdout).toContain(advisory.title);
    expect(code).toBe(1);
  } finally {
    registry.close();
  }
  const entries = Object.entries(submitted).flatMap(([name, versions]) => versions.map((each) => `${name} ${each}`));
  expect(entries.toSorted()).toEqual([...new Set(sbomEntries())]);
});

test.concurrent("the application runs", () => project.expectWorkingApplication(process.execPath, "application.mjs"));

test.concurrent.each([
  ["esm", "plain.mjs", false],
  ["esm", "minified.mjs", true],
  ["cjs", "plain.cjs", false],
  ["cjs", "minified.cjs", true],
] as const)("the application runs as the %s bundle %s", async (format, name, minify) => {
  // Outside the project, where the bundle cannot load the package.
  const outfile = join(project.folder, "..", name);
  const entryPoints = [join(project.folder, "application.mjs")];
  const { warnings } = await build({ entryPoints, outfile, bundle: true, platform: "node", format, minify });
  expect(warnings).toEqual([]);
  await project.expectWorkingApplication(process.execPath, outfile);
});

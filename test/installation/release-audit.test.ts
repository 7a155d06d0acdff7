/** The audit with which `npm run release -- portable` starts, against a stand-in for the advisory service. */
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { sbomPath } from "../../scripts/sbom/document.ts";
import { quorateVersion } from "../../src/embed/version.ts";
import { Repository, versionedPaths } from "../release/repository.ts";
import { root } from "../support/process.ts";

const advisory = { id: 1, title: "a flaw", severity: "low", url: "", vulnerable_versions: "*" };

test.each([
  ["an advisory", 200, "there are advisories for yaml"],
  ["an unavailable service", 405, "NOT AUDITED: no advisory service is reachable"],
])("%s stops a release before it builds a file", async (_, status, error) => {
  const registry = createServer((request, response) => {
    response.writeHead(request.method === "POST" ? status : 404).end(JSON.stringify({ yaml: [advisory] }));
  });
  onTestFinished(() => void registry.close());
  await once(registry.listen(0, "127.0.0.1"), "listening");

  // The repository has the SBOM of this checkout instead of its own build.
  using repository = new Repository([
    ...versionedPaths,
    ".gitignore",
    "CHANGELOG.md",
    sbomPath,
    "dist/tools/commit.txt",
  ]);
  const scripts = { prepare: "true", "audit:bundled": `node "${root}/scripts/sbom/audit.ts"` };
  repository.write("package.json", JSON.stringify({ version: quorateVersion, scripts }, undefined, 2));
  repository.git("tag", `v${quorateVersion}`, repository.commit());
  const result = await repository.script("main", ["portable", `--tag=v${quorateVersion}`], {
    HOME: join(repository.folder, ".cache"),
    GITHUB_REPOSITORY: "owner/name",
    npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
    npm_config_update_notifier: "false",
  });
  expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining(error) });
  expect(readdirSync(join(repository.folder, "release"))).toEqual([]);
});

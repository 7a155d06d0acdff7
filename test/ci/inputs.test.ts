/** The rules of `.ci/inputs`, applied to this repository. */
import { execFileSync, spawnSync } from "node:child_process";
import { build } from "esbuild";
import { describe, expect, test } from "vitest";
import { root } from "../support/process.ts";

const isCheckout = spawnSync("git", ["ls-files", "--error-unmatch", ".ci/run"], { cwd: root }).status === 0;

/** Runs a function of `.ci/inputs`. @returns the paths that it lists. */
function listed(command: string): string[] {
  const script = `step() { :; }; skippable() { :; }; lane() { :; }; source .ci/steps; ${command}`;
  const output = execFileSync("bash", ["-uc", script], { cwd: root, encoding: "utf8", maxBuffer: 64 << 20 });
  return output.match(/(?<=\t).+/g) ?? [];
}

/** The tracked files that the TypeScript files of these folders import, directly or not. */
async function importsOf(folders: string): Promise<string[]> {
  const { metafile } = await build({
    absWorkingDir: root,
    stdin: {
      contents: listed(`files ${folders}`)
        .filter((path) => path.endsWith(".ts"))
        .map((path) => `import "./${path}";`)
        .join("\n"),
      resolveDir: root,
    },
    bundle: true,
    packages: "external",
    platform: "node",
    format: "esm",
    write: false,
    metafile: true,
  });
  const imported = listed("files .").filter((path) => path in metafile.inputs);
  expect(imported).toContain("test/support/process.ts");
  return imported;
}

describe.runIf(process.platform === "linux" && isCheckout)(".ci/inputs", () => {
  test.each(["helm", "s3", "console", "installation", "control-plane", "guest", "applications"])(
    "%s depends on its imports, the product and the pinned tools, but not on other tests",
    async (name) => {
      const inputs = new Set(listed(`component test/${name}`));
      const others = ["src/raft/raft.ts", "deploy/helm/quorate/values.yaml", "package-lock.json", ".ci/install-tools"];
      expect([...(await importsOf(`test/${name}`)), ...others].filter((path) => !inputs.has(path))).toEqual([]);
      expect(["test/docs.test.ts", "CONTRIBUTING.md"].filter((path) => inputs.has(path))).toEqual([]);
    },
  );

  test("the controls depend on their scenarios and the pinned etcd, but not on the product", async () => {
    const inputs = listed("files_of upstream-controls");
    const needed = [...(await importsOf('"${controls[@]}"')), "scripts/fetch-peers.mjs"];
    expect(needed.filter((path) => inputs.includes(path) === path.startsWith("src/"))).toEqual([]);
  });

  test("a step without vitest depends on no test file", () => {
    const inputs = listed("files_of simulator-full");
    expect(inputs).toEqual(expect.arrayContaining(["sim/main.ts", "src/raft/raft.ts"]));
    expect(inputs.filter((path) => path.endsWith(".test.ts") || path === "README.md")).toEqual([]);
  });

  test.each([
    ["files_of s3", "docs/operations/backup-s3.md"],
    ["files_of helm-full", "docs/operations/kubernetes.md"],
    ["files_of checks", "CONTRIBUTING.md"],
    ["component test/installation", "README.md"],
    ["component test/installation", "docs/reference/testing-library.md"],
  ])("%s includes the page %s", (command, page) => {
    expect(listed(command)).toContain(page);
  });
});

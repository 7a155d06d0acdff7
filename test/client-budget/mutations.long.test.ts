/** The rules are in private methods, so each mutation is applied to the source while the model is bundled. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build, type Plugin } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { removeFolder, root, runAsync, temporaryFolder } from "../support/process.ts";
import { mutations } from "./mutations.ts";

test.each(mutations)("seed $seed fails without the rule $rule", async ({ file, from, to, ...failing }) => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const mutatedPath = join(root, "src", file);
  const parts = readFileSync(mutatedPath, "utf8").split(from);
  expect(parts.length - 1, `occurrences of ${from}`).toBe(1);
  const mutate: Plugin = {
    name: "mutate",
    setup: (bundler) =>
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) =>
        path === mutatedPath ? { contents: parts.join(to), loader: "ts" } : undefined,
      ),
  };
  const contents = `
      import { unexpectedIn } from "./expected-failures.ts";
      import { runCase } from "./run.ts";
      runCase(${JSON.stringify(failing)}).then((history) => console.log(unexpectedIn(history).join("\\n")));`;
  const outfile = join(folder, "model.cjs");
  const stdin = { contents, resolveDir: import.meta.dirname };
  await build({ stdin, outfile, bundle: true, platform: "node", plugins: [mutate], logLevel: "error" });
  const { stdout, stderr } = await runAsync(process.execPath, [outfile]);
  expect(stdout, stderr).toMatch(/^(memory|progress|eviction): /);
});

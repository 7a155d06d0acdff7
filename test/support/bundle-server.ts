/** Builds a variant of `etcd` for a test. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

/** Bundles a module that exports `main` to `etcd.cjs`, with a source map. @returns the command that runs it. */
export function bundleServer(entry: string, folder: string): string {
  // The caller is itself a bundle, from which esbuild cannot run.
  const script = `
    import { buildSync } from "esbuild";
    import { bundleOptions } from "./scripts/bundle-options.mjs";
    const entry = { entryPoints: [process.argv[1]], outfile: process.argv[2] };
    buildSync({ ...bundleOptions, ...entry, sourcemap: "external", supported: { "dynamic-import": false } });`;
  const args = ["--input-type=module", "-e", script, entry, join(folder, "etcd.cjs")];
  if (spawnSync(process.execPath, args, { stdio: "inherit" }).status !== 0) throw new Error(`cannot bundle ${entry}`);
  const command = join(folder, "etcd");
  writeFileSync(command, '#!/usr/bin/env node\nrequire("./etcd.cjs").main();\n', { mode: 0o755 });
  return command;
}

/** Builds a variant of `etcd` for a test. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { bundleOptions } from "../../scripts/bundle-options.ts";

/** Bundles a module that exports `main` to `etcd.cjs`, with a source map. @returns the command that runs it. */
export function bundleServer(entry: string, folder: string): string {
  const outfile = join(folder, "etcd.cjs");
  buildSync({
    ...bundleOptions,
    entryPoints: [entry],
    outfile,
    sourcemap: "external",
    supported: { "dynamic-import": false },
  });
  const command = join(folder, "etcd");
  writeFileSync(command, '#!/usr/bin/env node\nrequire("./etcd.cjs").main();\n', { mode: 0o755 });
  return command;
}

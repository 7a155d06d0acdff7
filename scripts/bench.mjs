// npm run bench -- [SCENARIO] [OPTIONS]: builds, bundles the runner and its load generators into node_modules/.cache, and runs it.
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { build, install, root, run } from "./setup.mjs";

install();
build();
const target = join(root, "node_modules", ".cache", "bench");
mkdirSync(target, { recursive: true });
const programs = {
  main: "main.ts",
  load: "load.ts",
  "client-load": "client-load.ts",
  "tenant-process": "tenant-process.ts",
  "production-load": "production/load.ts",
  "migration-run": "migration/run.ts",
  "migration-delay-line": "migration/delay-line.ts",
  "faults-trial": "faults/trial.ts",
  "soak-probe": "soak/probe.ts",
  "stalls-probe": "stalls/probe.ts",
};
for (const [name, source] of Object.entries(programs)) {
  buildSync({
    entryPoints: [join(root, "bench", source)],
    outfile: join(target, `${name}.mjs`),
    bundle: true,
    platform: "node",
    format: "esm",
    target: "node20",
    // Bundled CommonJS packages need `require` for the built-in modules.
    banner: {
      js: 'import { createRequire as requireFrom } from "node:module"; const require = requireFrom(import.meta.url);',
    },
  });
}
run(process.execPath, [join(target, "main.mjs"), ...process.argv.slice(2)]);

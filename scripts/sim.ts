// npm run sim -- [OPTIONS]: bundles the simulator into node_modules/.cache and runs it. See sim/cli/options.ts for the
// options. A seed takes a quarter less CPU time in a bundle.
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { install, root, run } from "./setup.ts";

install();
const target = join(root, "node_modules", ".cache", "sim", String(process.pid));
mkdirSync(target, { recursive: true });
const outfile = join(target, "main.mjs");
buildSync({
  entryPoints: [join(root, "sim", "main.ts")],
  outfile,
  bundle: true,
  platform: "node",
  format: "esm",
  target: "node26",
  sourcemap: true,
  logLevel: "warning",
  // Bundled CommonJS packages need `require` for the built-in modules.
  banner: {
    js: 'import { createRequire as requireFrom } from "node:module"; const require = requireFrom(import.meta.url);',
  },
});
run(process.execPath, ["--enable-source-maps", outfile, ...process.argv.slice(2)]);

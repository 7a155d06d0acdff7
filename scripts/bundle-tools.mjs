// Bundles each program into one file in dist/tools, with a V8 code cache. Scripts start etcdctl and etcdutl thousands
// of times, and loading a few hundred modules would take longer than the command itself.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { build } from "esbuild";
import { bundleOptions, cacheName } from "./bundle-options.mjs";
import { root } from "./setup.mjs";

/** For each program, arguments that exercise most of its code without a server. */
const warmUps = {
  etcdctl: ["get", "warm", "--endpoints=127.0.0.1:0", "--command-timeout=50ms"],
  etcdutl: ["version"],
  etcd: ["--help"],
  quorate: ["--version"],
};

// Compiles and runs the bundle, then writes V8's code cache.
const produceCache = `
const { readFileSync, writeFileSync } = require("node:fs");
const { wrap } = require("node:module");
const { Script } = require("node:vm");
const { dirname } = require("node:path");
const [filename, cache, ...args] = process.argv.slice(1);
const script = new Script(wrap(readFileSync(filename, "utf8")), { filename });
process.argv = [process.argv[0], filename, ...args];
process.on("exit", () => writeFileSync(cache, script.createCachedData()));
script.runInThisContext()({}, require, {}, filename, dirname(filename));
`;

/** @returns esbuild's metafile of each program. */
export async function bundleTools() {
  const target = join(root, "dist", "tools");
  mkdirSync(target, { recursive: true });
  const metafiles = [await bundleConsolePage(target)];
  for (const [name, warmUp] of Object.entries(warmUps)) {
    const filename = join(target, `${name}.cjs`);
    const { metafile } = await build({
      ...bundleOptions,
      entryPoints: [join(root, "src", "cli", name, "main.ts")],
      outfile: filename,
      // A vm.Script has no import() loader, so import() becomes a lazy require.
      supported: { "dynamic-import": false },
      // Strips comments. V8 keeps the source in memory (5.6 MB for `etcd` with comments), at two bytes per character if
      // any character is outside Latin-1.
      minifyWhitespace: true,
      lineLimit: 160,
    });
    metafiles.push(metafile);
    const cache = join(target, cacheName(name));
    spawnSync(process.execPath, ["-e", produceCache, filename, cache, ...warmUp], { stdio: "ignore", env: {} });
    if (!existsSync(cache)) throw new Error(`failed to create the code cache of ${name}`);
  }
  return [...metafiles, await bundleS3(target)];
}

/** The AWS SDK is loaded only for an S3 repository; see src/backup/store/open-store.ts. */
async function bundleS3(target) {
  const { metafile } = await build({
    ...bundleOptions,
    entryPoints: [join(root, "src", "backup", "store", "s3-store.ts")],
    outfile: join(target, "s3.cjs"),
    // The ES modules let the bundler drop the unused commands.
    mainFields: ["module", "main"],
    supported: { "dynamic-import": false },
    minify: true,
    lineLimit: 160,
  });
  return metafile;
}

/** The web console's files, in the form that src/tools/console/server/assets.ts reads. */
async function bundleConsolePage(target) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ["index.html", "icon.svg", "style.css", "main.tsx"].map((name) => `src/tools/console/page/${name}`),
    loader: { ".html": "copy", ".svg": "copy" },
    outdir: "console",
    write: false,
    bundle: true,
    minify: true,
    target: "es2022",
    legalComments: "none",
    metafile: true,
    logLevel: "warning",
  });
  const files = outputFiles.map(({ path, text }) => [basename(path), text]);
  writeFileSync(join(target, "console.json"), JSON.stringify(Object.fromEntries(files)));
  return metafile;
}

// Bundles each program into one file in dist/tools. Scripts start etcdctl and etcdutl thousands of times, and loading a few
// hundred modules would take longer than the command itself.
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { basename, join, sep } from "node:path";
import { build, type Metafile, type Plugin } from "esbuild";
import { bundleOptions } from "./bundle-options.ts";
import { root } from "./setup.ts";

const programs = ["etcdctl", "etcdutl", "etcd", "quorate"];

/** Modules that take milliseconds to load, or that a startup snapshot cannot contain. */
const lazyPattern =
  /^(?:node:(?:child_process|crypto|dns|dns\/promises|fs\/promises|https?|module|net|os|perf_hooks|stream\/promises|timers\/promises|tls|tty|v8|vm|worker_threads|zlib)|bcryptjs|pino|temporal-polyfill|yaml)$/;

/**
 * Loads those modules when one of their named exports is first read. The proxy is the prototype, because esbuild copies a
 * module's own properties when it imports it.
 */
const lazyModules: Plugin = {
  name: "lazy-modules",
  setup(bundler) {
    bundler.onResolve({ filter: lazyPattern }, ({ path, kind, importer }) =>
      kind === "import-statement" && importer.startsWith(join(root, "src") + sep)
        ? { path, namespace: "lazy" }
        : undefined,
    );
    bundler.onLoad({ filter: /./, namespace: "lazy" }, ({ path }) => ({
      contents: `let loaded;
        const get = (_, name) => (name === "__esModule" ? undefined : (loaded ??= require("${path}"))[name]);
        module.exports = Object.create(new Proxy({}, { get }));`,
      resolveDir: root,
    }));
  },
};

export async function bundleTools(): Promise<Metafile[]> {
  const target = join(root, "dist", "tools");
  mkdirSync(target, { recursive: true });
  const metafiles = [await bundleConsolePage(target)];
  for (const name of programs) {
    const { metafile } = await build({
      ...bundleOptions,
      entryPoints: [join(root, "src", "cli", name, "main.ts")],
      outfile: join(target, `${name}.cjs`),
      plugins: [lazyModules],
      footer: { js: "if (require.main === module) module.exports.main();" },
      // A vm.Script has no import() loader, so import() becomes a lazy require.
      supported: { "dynamic-import": false },
      // Strips comments. V8 keeps the source in memory (5.6 MB for `etcd` with comments), at two bytes per character if
      // any character is outside Latin-1.
      minifyWhitespace: true,
      lineLimit: 160,
    });
    metafiles.push(metafile);
  }
  await build({
    ...bundleOptions,
    entryPoints: ["compile-cache", "embedded", "snapshot", "train"].map((name) => `src/cli/launcher/${name}.ts`),
    outdir: target,
    outExtension: { ".js": ".cjs" },
    // Only train.cjs needs its own location, which must not end up in a snapshot.
    define: { "import.meta.filename": "__filename" },
    banner: {},
  });
  // If this fails, it prints the reason, and the programs write their caches when they run.
  spawnSync(process.execPath, [join(target, "train.cjs")], { stdio: "inherit" });
  return [...metafiles, await bundleS3(target)];
}

/** The AWS SDK is loaded only for an S3 repository; see src/backup/store/open-store.ts. */
async function bundleS3(target: string): Promise<Metafile> {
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
async function bundleConsolePage(target: string): Promise<Metafile> {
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

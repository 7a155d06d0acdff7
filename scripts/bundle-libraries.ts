// Bundles `quorate/testing` and `quorate/client` into dist/library. Each is one CommonJS file, so `import` and `require` share its
// classes and state. The extension is `.cjs` because Jest would spend seconds transforming a `.js` file of a linked checkout.
// The declarations are generated from the sources that each entry point reaches.
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { execFileSync } from "node:child_process";
import { createRequire, isBuiltin } from "node:module";
import { dirname, join, relative } from "node:path";
import { build, type Metafile, type Plugin } from "esbuild";
import manifest from "../package.json" with { type: "json" };
import { bundleOptions } from "./bundle-options.ts";
import { root, run } from "./setup.ts";

/**
 * Test runners replace the global timers with fakes, which would stall a member. This banner captures the real timers
 * when the library is loaded. Jest's jsdom environment also removes or replaces other Node.js globals.
 */
const realTimers = `
const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = process.getBuiltinModule("node:timers");
const { performance } = process.getBuiltinModule("node:perf_hooks");
const globalThis = process.getBuiltinModule("node:vm").runInThisContext("globalThis");
const { AbortController, AbortSignal, Date, queueMicrotask, TextDecoder, TextEncoder, Uint8Array, URL } = globalThis;
`;

/**
 * Loads built-in modules without `require`, which does not exist once an application has bundled the client into an ES
 * module.
 */
const builtinsWithoutRequire: Plugin = {
  name: "builtins-without-require",
  setup(bundler) {
    bundler.onResolve({ filter: /^[^.]/ }, ({ path }) =>
      isBuiltin(path) ? { path, namespace: "builtin" } : undefined,
    );
    bundler.onLoad({ filter: /./, namespace: "builtin" }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule(${JSON.stringify(path)});`,
    }));
  },
};

/** A library is never one of quorate's single executables, and Bun and Deno have no `node:sea` to ask. */
const withoutSea: Plugin = {
  name: "without-sea",
  setup(bundler) {
    bundler.onResolve({ filter: /^node:sea$/ }, ({ path }) => ({ path, namespace: "sea" }));
    bundler.onLoad({ filter: /./, namespace: "sea" }, () => ({
      contents: "module.exports = { isSea: () => false };",
    }));
  },
};

const [oldestMajor, oldestMinor] = manifest.engines.node.replace(">=", "").split(".");

/**
 * Loads the bundle with its compile cache, which saves most of the startup time. Test runners with their own global scope
 * (Jest) must load the library through their own `require`, and Bun and Deno have their own caches.
 */
const loader = `"use strict";
const { bun, deno, node } = process.versions;
const [major, minor] = node.split(".");
if (!bun && !deno && (major - ${oldestMajor} || minor - ${oldestMinor}) < 0)
  throw new Error("quorate/testing needs Node.js ${oldestMajor}.${oldestMinor} or newer; this is " + process.version);
if (bun || deno || require("node:vm").runInThisContext("globalThis") !== globalThis) module.exports = require("./library.cjs");
else {
  const { CachedBundle } = require("./compile-cache.cjs");
  module.exports = new CachedBundle(require("node:path").join(__dirname, "library.cjs")).load(require);
}
`;

// Runs a typical test workload to fill the compile cache.
const trainCache = `
const [loader, bundle] = process.argv.slice(1);
const { CachedBundle } = require(loader);
const { startCluster, startEtcd } = new CachedBundle(bundle).load(require("node:module").createRequire(bundle), true);
(async () => {
  for (const start of [startEtcd, startCluster]) {
    const started = await start();
    await started.client.put("warm", "1");
    await started.client.get("warm");
    await started.close();
  }
})();
`;

/** The source folder of each library's `index.ts`. */
const entryFolders = { testing: "testing", client: "client/api" };

export async function bundleLibraries(): Promise<Metafile[]> {
  const target = join(root, "dist", "library");
  mkdirSync(target, { recursive: true });
  // The declaration files are CommonJS too.
  writeFileSync(join(target, "package.json"), '{ "type": "commonjs" }\n');
  const metafiles = [await bundleClient(target), await bundleTesting(target)];
  writeTypes(target);
  return metafiles;
}

async function bundleClient(target: string): Promise<Metafile> {
  const outfile = join(target, "client.cjs");
  const { metafile } = await build({
    ...bundleOptions,
    entryPoints: [join(root, "src", entryFolders.client, "index.ts")],
    outfile,
    define: {},
    plugins: [builtinsWithoutRequire],
    banner: { js: `"use strict";${realTimers}` },
  });
  // A static import, unlike createRequire, is followed by an application's bundler.
  const names = Object.keys(createRequire(import.meta.url)(outfile)).join(", ");
  writeFileSync(
    join(target, "client.mjs"),
    `import client from "./client.cjs";\nexport const { ${names} } = client;\n`,
  );
  return metafile;
}

/** Takes the public errors from client.cjs, so that `instanceof` holds for the errors of `etcd.connect()`'s clients. */
function sharedErrors(target: string): Plugin {
  const names = Object.keys(createRequire(import.meta.url)(join(target, "client.cjs"))).join(", ");
  const contents = `export const { ${names} } = require("./client.cjs");`;
  return {
    name: "shared-errors",
    setup(bundler) {
      bundler.onLoad({ filter: /client[\\/]api[\\/]errors\.ts$/ }, () => ({ contents }));
      bundler.onResolve({ filter: /^\.\/client\.cjs$/ }, () => ({ external: true }));
    },
  };
}

async function bundleTesting(target: string): Promise<Metafile> {
  const bundle = join(target, "library.cjs");
  const { metafile } = await build({
    ...bundleOptions,
    entryPoints: [join(root, "src", entryFolders.testing, "index.ts")],
    outfile: bundle,
    plugins: [sharedErrors(target), withoutSea],
    // Turns import() into a lazy require: test runners provide no import() loader for a vm.Script.
    supported: { "dynamic-import": false },
    banner: { js: bundleOptions.banner.js + realTimers },
    minifyWhitespace: true,
    lineLimit: 160,
  });
  const cacheLoader = join(target, "compile-cache.cjs");
  copyFileSync(join(root, "dist", "tools", "compile-cache.cjs"), cacheLoader);
  execFileSync(process.execPath, ["-e", trainCache, cacheLoader, bundle], {
    env: {},
  });
  writeFileSync(join(target, "testing.cjs"), loader);
  const names = Object.keys(createRequire(import.meta.url)(join(target, "testing.cjs")));
  // Uses require, because an import would make Node.js parse the whole library again to detect its exports.
  const preamble =
    'import { createRequire } from "node:module";\nconst library = createRequire(import.meta.url)("./testing.cjs");\n';
  writeFileSync(join(target, "testing.mjs"), `${preamble}export const { ${names.join(", ")} } = library;\n`);
  return metafile;
}

function writeTypes(target: string): void {
  const all = join(root, "dist", "types");
  run(process.execPath, [join(root, "node_modules", "typescript", "bin", "tsc"), "-p", "tsconfig.build.json"]);
  for (const [name, folder] of Object.entries(entryFolders)) {
    copyTypes(all, join(target, "types"), join(folder, "index.d.ts"));
    // The references declare `AsyncDisposable` and `AsyncIterable` for programs with an older target.
    const references = ["esnext.disposable", "es2018.asynciterable"].map((lib) => `/// <reference lib="${lib}" />\n`);
    const entry = `${references.join("")}export * from "./types/${folder}/index.js";\n`;
    for (const extension of ["d.ts", "d.mts"]) writeFileSync(join(target, `${name}.${extension}`), entry);
  }
  rmSync(all, { recursive: true });
}

/** Copies a declaration file and all that it imports. */
function copyTypes(from: string, to: string, entry: string): void {
  const pending = [entry];
  const copied = new Set<string>();
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    if (copied.has(path)) continue;
    copied.add(path);
    const text = readFileSync(join(from, path), "utf8")
      .replaceAll(/(["'])(\.{1,2}\/[^"']+)\.ts\1/g, (_, quote: string, name: string) => {
        pending.push(relative(from, join(from, dirname(path), `${name}.d.ts`)));
        return `${quote}${name}.js${quote}`;
      })
      // Users need neither, and both require a newer TypeScript target than the oldest supported one.
      .replaceAll(/^\s*#private;\n/gm, "")
      .replaceAll(/\bErrorOptions\b/g, "{ cause?: unknown }");
    const externalImport = /\b(?:from|import\()\s*["']([^."'][^"']*)/.exec(text)?.[1];
    if (externalImport !== undefined)
      throw new Error(`${path} imports ${externalImport}, which users of the package may not have`);
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), text);
  }
}

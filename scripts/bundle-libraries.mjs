// Bundles `quorate/testing` and `quorate/client` into dist/library. Each is one CommonJS file, so `import` and `require` share its
// classes and state. The extension is `.cjs` because Jest would spend seconds transforming a `.js` file of a linked checkout.
// The declarations are generated from the sources that each entry point reaches.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { dirname, join, relative } from "node:path";
import { build } from "esbuild";
import { bundleOptions, cacheName } from "./bundle-options.mjs";
import { root, run } from "./setup.mjs";

/**
 * Test runners replace the clock of the global scope; a member must not stand still with it. These are the real ones, as far
 * as they are there when the library is loaded. Jest's jsdom environment also removes or replaces other globals of Node.js.
 */
const realTime = `
const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = require("node:timers");
const { performance } = require("node:perf_hooks");
const globalThis = require("node:vm").runInThisContext("globalThis");
const { AbortController, AbortSignal, Date, queueMicrotask, TextDecoder, TextEncoder, Uint8Array, URL } = globalThis;
`;

/** What generated codecs say of the library that reads and writes for them; who uses the package does not have it. */
const wireLibrary = "@bufbuild/protobuf/wire";
const wireTypes = `export interface BinaryWriter {
    finish(): Uint8Array;
}
export interface BinaryReader {
    readonly pos: number;
    readonly len: number;
}
`;

/**
 * Loads the bundle with V8's code cache, which saves most of the time that the first start takes. Another version of Node ignores
 * it. Test runners with a global scope of their own (Jest) have to load the library themselves.
 */
const loader = `"use strict";
const { existsSync, readFileSync } = require("node:fs");
const { join } = require("node:path");
const { runInThisContext, Script } = require("node:vm");
${cacheName.toString()}
const cache = join(__dirname, cacheName("library"));
if (runInThisContext("globalThis") !== globalThis || !existsSync(cache)) module.exports = require("./library.cjs");
else {
  const filename = join(__dirname, "library.cjs");
  const source = require("node:module").wrap(readFileSync(filename, "utf8"));
  const script = new Script(source, { filename, cachedData: readFileSync(cache) });
  script.runInThisContext()(exports, require, module, filename, __dirname);
}
`;

// Runs what most tests do, and writes what V8 has compiled by then.
const produceCache = `
const { readFileSync, writeFileSync } = require("node:fs");
const { wrap } = require("node:module");
const { Script } = require("node:vm");
const { dirname } = require("node:path");
const [filename, cache] = process.argv.slice(1);
const script = new Script(wrap(readFileSync(filename, "utf8")), { filename });
const module_ = { exports: {} };
script.runInThisContext()(module_.exports, require, module_, filename, dirname(filename));
(async () => {
  const { startCluster, startEtcd } = module_.exports;
  for (const start of [startEtcd, startCluster]) {
    const started = await start();
    await started.client.put("warm", "1");
    await started.client.get("warm");
    await started.close();
  }
  writeFileSync(cache, script.createCachedData());
})();
`;

/** The source folder of each library's `index.ts`. */
const entryFolders = { testing: "testing", client: "client/api" };

/** @returns esbuild's metafiles. */
export async function bundleLibraries() {
  const target = join(root, "dist", "library");
  mkdirSync(target, { recursive: true });
  // The declaration files are CommonJS too.
  writeFileSync(join(target, "package.json"), '{ "type": "commonjs" }\n');
  const metafiles = [await bundleTesting(target), await bundleClient(target)];
  writeTypes(target);
  return metafiles;
}

async function bundleClient(target) {
  const outfile = join(target, "client.cjs");
  const { metafile } = await build({
    ...bundleOptions,
    entryPoints: [join(root, "src", entryFolders.client, "index.ts")],
    outfile,
    define: {},
    banner: { js: `"use strict";${realTime}` },
  });
  // A static import, unlike createRequire, is followed by an application's bundler.
  const names = Object.keys(createRequire(import.meta.url)(outfile)).join(", ");
  writeFileSync(
    join(target, "client.mjs"),
    `import client from "./client.cjs";\nexport const { ${names} } = client;\n`,
  );
  return metafile;
}

async function bundleTesting(target) {
  const bundle = join(target, "library.cjs");
  const { metafile } = await build({
    ...bundleOptions,
    entryPoints: [join(root, "src", entryFolders.testing, "index.ts")],
    outfile: bundle,
    // What is imported late becomes a late require: test runners have no loader for import() in a script.
    supported: { "dynamic-import": false },
    banner: { js: bundleOptions.banner.js + realTime },
    minifyWhitespace: true,
    lineLimit: 160,
  });
  execFileSync(process.execPath, ["-e", produceCache, bundle, join(target, cacheName("library"))], { env: {} });
  writeFileSync(join(target, "testing.cjs"), loader);
  const names = Object.keys(createRequire(import.meta.url)(join(target, "testing.cjs")));
  // By require: Node would read the whole library once more to find out what it exports.
  const whole =
    'import { createRequire } from "node:module";\nconst library = createRequire(import.meta.url)("./testing.cjs");\n';
  writeFileSync(join(target, "testing.mjs"), `${whole}export const { ${names.join(", ")} } = library;\n`);
  return metafile;
}

function writeTypes(target) {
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
  writeFileSync(join(target, "types", "wire-library.d.ts"), wireTypes);
}

/** Copies a declaration file and all that it imports. */
function copyTypes(from, to, entry) {
  const left = [entry];
  const copied = new Set();
  for (let path = left.pop(); path !== undefined; path = left.pop()) {
    if (copied.has(path)) continue;
    copied.add(path);
    const text = readFileSync(join(from, path), "utf8")
      .replaceAll(/(["'])(\.{1,2}\/[^"']+)\.ts\1/g, (_, quote, name) => {
        left.push(relative(from, join(from, dirname(path), `${name}.d.ts`)));
        return `${quote}${name}.js${quote}`;
      })
      .replaceAll(wireLibrary, join(relative(dirname(path), "."), "wire-library.js").replaceAll("\\", "/"))
      // Neither says anything to a user, and both need more than the oldest language that a program may be compiled for.
      .replaceAll(/^\s*#private;\n/gm, "")
      .replaceAll(/\bErrorOptions\b/g, "{ cause?: unknown }");
    const elsewhere = /\b(?:from|import\()\s*["']([^."'][^"']*)/.exec(text)?.[1];
    if (elsewhere !== undefined)
      throw new Error(`${path} imports ${elsewhere}, which users of the package may not have`);
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), text);
  }
}

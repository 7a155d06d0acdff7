// Bundles `quorate/testing` into dist/library. It is one CommonJS file: a test that is reached by `import` and by `require` has one
// library, not two. Files are named `.cjs`, which Jest takes as they are: a `.js` of a linked checkout it would translate, for many seconds.
// The types are those of the sources, as far as they can be reached from the library.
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

/** @returns esbuild's metafile. */
export async function bundleTesting() {
  const target = join(root, "dist", "library");
  mkdirSync(target, { recursive: true });
  const bundle = join(target, "library.cjs");
  // What is below is CommonJS, types included.
  writeFileSync(join(target, "package.json"), '{ "type": "commonjs" }\n');
  const { metafile } = await build({
    ...bundleOptions,
    entryPoints: [join(root, "src", "testing", "index.ts")],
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
  writeTypes(target);
  return metafile;
}

function writeTypes(target) {
  const all = join(root, "dist", "types");
  run(process.execPath, [join(root, "node_modules", "typescript", "bin", "tsc"), "-p", "tsconfig.build.json"]);
  copyTypes(all, join(target, "types"), join("testing", "index.d.ts"));
  rmSync(all, { recursive: true });
  writeFileSync(join(target, "types", "wire-library.d.ts"), wireTypes);
  // Declares `AsyncDisposable` for programs that are compiled for less.
  const entry = '/// <reference lib="esnext.disposable" />\nexport * from "./types/testing/index.js";\n';
  writeFileSync(join(target, "testing.d.ts"), entry);
  writeFileSync(join(target, "testing.d.mts"), entry);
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
      throw new Error(`types of quorate/testing need ${elsewhere}, which its users may not have`);
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), text);
  }
}

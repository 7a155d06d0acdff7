// Runs a bundled program in this process. The V8 code cache from the build saves most of the compile time; other
// Node.js versions ignore it. Written in ES5, so that an outdated Node.js can still print the version error.
"use strict";
var fs = require("fs");
var path = require("path");

var oldest = [20, 19];

function fail(name, text) {
  process.stderr.write(name + ": " + text + "\n");
  process.exit(1);
}

module.exports = function runTool(name) {
  var version = process.versions.node.split(".").map(Number);
  if (version[0] < oldest[0] || (version[0] === oldest[0] && version[1] < oldest[1])) {
    fail(
      name,
      "quorate needs Node.js " + oldest.join(".") + " or newer; " + process.execPath + " is " + process.version,
    );
  }
  var root = path.dirname(__dirname);
  var filename = path.join(root, "dist", "tools", name + ".cjs");
  // See cacheName in scripts/bundle-options.mjs.
  var cacheName = [name, process.platform, process.arch, process.version, "cache"].join(".");
  var cache = path.join(root, "dist", "tools", cacheName);
  var source;
  try {
    source = fs.readFileSync(filename, "utf8");
  } catch (error) {
    if (error.code !== "ENOENT") fail(name, "cannot read " + filename + ": " + error.message);
    // A checkout contains src/; an installed package does not.
    var isCheckout = fs.existsSync(path.join(root, "src"));
    fail(
      name,
      isCheckout
        ? "quorate is not built: run `npm ci && npm run build` in " + root
        : "the installation in " + root + " is not complete (" + filename + " is missing): install quorate again",
    );
  }
  var Script = require("vm").Script;
  var cachedData = fs.existsSync(cache) ? fs.readFileSync(cache) : undefined;
  var script = new Script(require("module").wrap(source), { filename: filename, cachedData: cachedData });
  script.runInThisContext()(exports, require, module, filename, path.dirname(filename));
};

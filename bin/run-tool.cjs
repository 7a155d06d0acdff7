// Runs a bundled program in this process, with its compile cache (src/cli/launcher). Written in ES5, so that an outdated
// Node.js can still print the version error.
"use strict";
var fs = require("fs");
var path = require("path");
var checkNode = require("./check-node.cjs");

function fail(name, text) {
  process.stderr.write(name + ": " + text + "\n");
  process.exit(1);
}

module.exports = function runTool(name) {
  checkNode(name);
  var root = path.dirname(__dirname);
  var filename = path.join(root, "dist", "tools", name + ".cjs");
  var loader = path.join(root, "dist", "tools", "compile-cache.cjs");
  var bundle;
  try {
    bundle = new (require(loader).CachedBundle)(filename);
  } catch (error) {
    var isMissing = error.code === "ENOENT" || error.code === "MODULE_NOT_FOUND";
    if (!isMissing) fail(name, "cannot read " + filename + ": " + error.message);
    var missing = fs.existsSync(filename) ? loader : filename;
    // A checkout contains src/; an installed package does not.
    var isCheckout = fs.existsSync(path.join(root, "src"));
    fail(
      name,
      isCheckout
        ? "quorate is not built: run `npm ci && npm run build` in " + root
        : "the installation in " + root + " is not complete (" + missing + " is missing): install quorate again",
    );
  }
  bundle.load(require).main();
};

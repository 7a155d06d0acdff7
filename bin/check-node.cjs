// Ends the process with a message if Node.js is too old. Written in ES5, so that any version can run it. npm's scripts run it
// as a program, because an older version would fail on their TypeScript with an obscure error.
"use strict";

var oldest = [26, 14];

function checkNode(name) {
  var version = process.versions.node.split(".").map(Number);
  if (version[0] > oldest[0] || (version[0] === oldest[0] && version[1] >= oldest[1])) return;
  var problem =
    "quorate needs Node.js " + oldest.join(".") + " or newer; " + process.execPath + " is " + process.version;
  process.stderr.write(name + ": " + problem + "\n");
  process.exit(1);
}

module.exports = checkNode;
if (require.main === module) checkNode("error");

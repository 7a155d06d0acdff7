// npm test, npm run test:NAME [-- VITEST ARGUMENTS]: installs, builds and runs the given comma-separated projects of vitest.config.ts.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { build, install, root, run } from "./setup.mjs";

const [projects, ...rest] = process.argv.slice(2);
install();
build();
const vitest = join(root, "node_modules", "vitest", "vitest.mjs");
const names = projects.split(",");
// A filter, as in `npm test -- PATH`, selects among all tests that need only npm.
if (names.includes("unit") && rest.some((argument) => /^([^-]|--changed|--testNamePattern)/.test(argument)))
  names.push("integration");
const args = [vitest, "run", ...names.map((name) => `--project=${name}`), ...rest];
const namespaces = ["--net", "--pid", "--mount-proc", "--kill-child"];
if (projects === "helm" && spawnSync("unshare", [...namespaces, "true"]).status !== 0) {
  console.log("The helm suite is skipped: the user is not root, or may not create namespaces.");
  if (process.env.CI === "true") process.exit(1);
} else if (projects === "helm") {
  // The suite builds a pod network, so it runs in private namespaces, where it cannot download its programs.
  run("bash", [join(root, ".ci", "install-tools"), "helm", "kubernetes-server", "prometheus", "seaweedfs"]);
  run("unshare", [...namespaces, process.execPath, ...args]);
} else {
  run(process.execPath, args);
}

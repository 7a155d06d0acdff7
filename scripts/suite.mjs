// npm test, npm run test:NAME [-- VITEST ARGUMENTS]: installs, builds and runs the given comma-separated projects of vitest.config.ts.
import { join } from "node:path";
import { build, install, root, run } from "./setup.mjs";

const [projects, ...rest] = process.argv.slice(2);
install();
build();
const vitest = join(root, "node_modules", "vitest", "vitest.mjs");
const args = [vitest, "run", ...projects.split(",").map((name) => `--project=${name}`), ...rest];
if (projects === "helm") {
  // The suite builds a pod network, so it runs in private namespaces, where it cannot download its programs.
  run("bash", [join(root, ".ci", "install-tools"), "helm", "kubernetes-server", "seaweedfs"]);
  run("unshare", ["--net", "--pid", "--mount-proc", "--kill-child", process.execPath, ...args]);
} else {
  run(process.execPath, args);
}

// npm test, npm run test:NAME [-- VITEST ARGUMENTS]: installs, builds and runs the given comma-separated projects of vitest.config.ts.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { build, install, root, run } from "./setup.ts";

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
const installTools = (...tools: string[]) => run("bash", [join(root, ".ci", "install-tools"), ...tools]);
// These suites build a network, so they run in private namespaces, where they cannot download their programs.
const prepare = {
  bandwidth: () => {
    installTools("system", "apt-lists", "throttling");
    run(process.execPath, [join(root, "scripts", "fetch-peers.ts")]);
  },
  helm: () => installTools("helm", "kubernetes-server", "prometheus", "seaweedfs"),
  guest: () => {
    // The guest's other users must be able to read the files.
    process.umask(0o022);
    installTools("system", "guest", "arm64", "buildah", "coredns", "helm", "kubeadm", "kubernetes-server");
    installTools("age", "seaweedfs");
    run(process.execPath, [join(root, "scripts", "fetch-peers.ts"), "3.6"]);
    run(process.execPath, ["test/guest/build/main.ts"]);
  },
}[projects];
if (prepare === undefined) {
  run(process.execPath, args);
} else if (spawnSync("unshare", [...namespaces, "true"]).status === 0) {
  prepare();
  run("unshare", [...namespaces, process.execPath, ...args]);
} else {
  console.log(`The ${projects} suite is skipped: the user is not root, or may not create namespaces.`);
  if (process.env["CI"] === "true") process.exit(1);
}

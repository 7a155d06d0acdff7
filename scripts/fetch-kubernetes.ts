// Builds the programs of `npm run test:kubernetes` from Go modules into the tool cache (tool-cache.mjs): the Kubernetes API
// server and controller manager, kwok (which simulates nodes and kubelets), Kubernetes' integration tests, and the API
// server's storage tests, linked with test/kubernetes/embed so that they start quorate members. Up-to-date programs are not rebuilt.
// Usage: node scripts/fetch-kubernetes.ts [--to FOLDER]     (default: linked from node_modules/.cache/kubernetes)
// Result: the programs, NAME.test for each package of storage tests, kwok-stages.yaml, and test/integration/NAME/, which
// holds the files of a package of integration tests and its executable, `test`.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { install, root } from "./setup.ts";
import { cachedTool, link } from "./tool-cache.mjs";

const KUBERNETES = "1.37.3";
const STAGING = KUBERNETES.replace(/^1/, "v0");
const KWOK = "v0.8.0";

/** Go packages by output file name. */
const PROGRAMS = {
  "kube-apiserver": "k8s.io/kubernetes/cmd/kube-apiserver",
  "kube-controller-manager": "k8s.io/kubernetes/cmd/kube-controller-manager",
  kwok: "sigs.k8s.io/kwok/cmd/kwok",
};

/** Packages whose tests start an etcd. */
const TESTED = {
  etcd3: "k8s.io/apiserver/pkg/storage/etcd3",
  cacher: "k8s.io/apiserver/pkg/storage/cacher",
  factory: "k8s.io/apiserver/pkg/storage/storagebackend/factory",
  registry: "k8s.io/apiserver/pkg/registry/generic/registry",
};

/** Packages in Kubernetes' test/integration. They start the `etcd` in PATH. */
const INTEGRATION = [
  "etcd",
  "apiserver",
  "apimachinery",
  "client",
  "garbagecollector",
  "namespace",
  "controlplane/transformation",
];

/** The test servers cache their certificates in these folders of these modules, which they look for below TEST_SRCDIR. */
const CERTIFICATES = {
  [`k8s.io/kubernetes@v${KUBERNETES}`]: "cmd/kube-apiserver/app/testing/testdata",
  [`k8s.io/apiextensions-apiserver@${STAGING}`]: "pkg/cmd/server/testing/testdata",
};

/** kwok stages that make nodes and pods ready, and remove deleted pods, without delay. */
const STAGES = ["node/fast/node-initialize", "pod/fast/pod-ready", "pod/fast/pod-complete", "pod/fast/pod-delete"];

/** Replaces etcd's server module in the storage tests. */
const embed = join(root, "test", "kubernetes", "embed");
const embedSources = readdirSync(embed, { recursive: true, withFileTypes: true })
  .filter((entry) => entry.isFile())
  .map((entry) => readFileSync(join(entry.parentPath, entry.name), "utf8"));

function go(args: readonly string[], cwd: string): string {
  const flags = `${process.env["GOFLAGS"] ?? ""} -mod=mod -buildvcs=false`.trim();
  const env = { ...process.env, CGO_ENABLED: "0", GOFLAGS: flags };
  const result = spawnSync("go", args, { cwd, env, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
  if (result.error) throw new Error(`Go is needed to build Kubernetes, and cannot be run: ${result.error.message}`);
  if (result.status !== 0) throw new Error(`go ${args.join(" ")} failed`);
  return result.stdout;
}

/** Downloads a module and returns its source folder. */
function download(module: string): string {
  return (JSON.parse(go(["mod", "download", "-json", module], root)) as { Dir: string }).Dir;
}

/**
 * A go.mod with the dependencies that Kubernetes pins. Kubernetes' go.mod points the staging modules at local folders
 * that its published module lacks, so they are replaced with their published versions.
 */
function moduleText(kubernetes: string): string {
  const upstreamGoMod = readFileSync(join(kubernetes, "go.mod"), "utf8");
  const staging = Array.from(upstreamGoMod.matchAll(/^\t(k8s\.io\/\S+) => /gm), ([, name]) => name);
  const own = upstreamGoMod
    .replace(/^module .*/m, "module quorate.test/kubernetes")
    .replace(/^replace \([^)]*\)$/m, "")
    .replace(/^(\tk8s\.io\/\S+) v0\.0\.0$/gm, `$1 ${STAGING}`);
  return [
    own,
    `require k8s.io/kubernetes v${KUBERNETES}`,
    `require sigs.k8s.io/kwok ${KWOK}`,
    ...staging.map((name) => `replace ${name} => ${name} ${STAGING}`),
    "replace go.etcd.io/etcd/server/v3 => ./embed",
    "",
  ].join("\n");
}

/** Builds a program unless it was already built by the same command from the same sources. */
function make(
  target: string,
  args: readonly string[],
  { module, sources }: { module: string; sources: string[] },
): void {
  const recipe = createHash("sha256")
    .update(JSON.stringify([args, sources]))
    .digest("hex");
  const recipeFile = `${target}.recipe`;
  if (existsSync(target) && existsSync(recipeFile) && readFileSync(recipeFile, "utf8") === recipe) return;
  console.log(`building ${target}`);
  const [verb, ...rest] = args;
  // An interrupted build leaves the previous program in place.
  go([...verb.split(" "), "-o", `${target}.new`, ...rest], module);
  renameSync(`${target}.new`, target);
  writeFileSync(recipeFile, recipe);
}

/** A Go module has no file modes, but the client tests execute one script. */
function copyPackage(source: string, target: string): void {
  for (const entry of readdirSync(source, { withFileTypes: true })) {
    const [from, to] = [source, target].map((folder) => join(folder, entry.name));
    mkdirSync(target, { recursive: true });
    if (entry.isDirectory()) copyPackage(from, to);
    else if (!entry.name.endsWith(".go"))
      writeFileSync(to, readFileSync(from), { mode: entry.name === "exec-plugin.sh" ? 0o755 : 0o644 });
  }
}

function buildAll(folder: string): void {
  const module = join(folder, "module");
  mkdirSync(module, { recursive: true });
  const kubernetes = download(`k8s.io/kubernetes@v${KUBERNETES}`);
  const text = moduleText(kubernetes);
  writeFileSync(join(module, "go.mod"), text);
  writeFileSync(join(module, "go.sum"), readFileSync(join(kubernetes, "go.sum")));
  cpSync(embed, join(module, "embed"), { recursive: true });

  const [major, minor] = KUBERNETES.split(".");
  const versionInfo = { gitVersion: `v${KUBERNETES}`, gitMajor: major, gitMinor: minor };
  const versionFlags = Object.entries(versionInfo).map(
    ([name, value]) => `-X k8s.io/component-base/version.${name}=${value}`,
  );
  const flags = ["-trimpath", "-ldflags", `-s -w ${versionFlags.join(" ")}`];
  for (const [name, path] of Object.entries(PROGRAMS)) {
    make(join(folder, name), ["build", ...flags, path], { module, sources: [text] });
  }
  for (const [name, path] of Object.entries(TESTED)) {
    make(join(folder, `${name}.test`), ["test -c -vet=off", ...flags, path], {
      module,
      sources: [text, ...embedSources],
    });
  }
  // The tests of storage paths read these fixtures through a relative path.
  const api = download(`k8s.io/api@${STAGING}`);
  copyPackage(join(api, "testdata"), join(folder, "staging", "src", "k8s.io", "api", "testdata"));
  for (const [name, path] of Object.entries(CERTIFICATES))
    copyPackage(join(download(name), path), join(folder, name, path));
  for (const name of INTEGRATION) {
    const target = join(folder, "test", "integration", basename(name));
    copyPackage(join(kubernetes, "test", "integration", name), target);
    const path = `k8s.io/kubernetes/test/integration/${name}`;
    make(join(target, "test"), ["test -c -vet=off", ...flags, path], { module, sources: [text] });
  }

  const kwok = download(`sigs.k8s.io/kwok@${KWOK}`);
  const stages = STAGES.map((name) => readFileSync(join(kwok, "kustomize", "stage", `${name}.yaml`), "utf8"));
  writeFileSync(join(folder, "kwok-stages.yaml"), stages.join("\n---\n"));
}

const [option, folder] = process.argv.slice(2);
if (option !== undefined && (option !== "--to" || folder === undefined)) {
  console.error("usage: node scripts/fetch-kubernetes.ts [--to FOLDER]");
  process.exit(2);
}
// Must run first, because it empties node_modules.
install();
try {
  const recipe = [readFileSync(import.meta.filename, "utf8"), ...embedSources];
  if (folder !== undefined) buildAll(resolve(folder));
  else link(cachedTool("kubernetes", recipe, buildAll), join(root, "node_modules", ".cache", "kubernetes"));
} catch (error) {
  console.error(`Kubernetes cannot be built here: ${(error as Error).message}`);
  process.exit(1);
}

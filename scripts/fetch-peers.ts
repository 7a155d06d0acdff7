// Fetches the third-party programs that tests and benchmarks use into the tool cache (tool-cache.mjs):
//   3.4: only etcdctl, from Debian 12, with which operators still restore snapshots;
//   3.5: Debian's etcd-server and etcd-client from the newest suite that has 3.5, unpacked but not installed;
//   3.6, 3.7 and the prerelease 3.8: built from the Go modules with the local Go toolchain;
//   haproxy, sshd: unpacked from this system's Debian suite, together with any missing libraries.
// Usage: node scripts/fetch-peers.ts [--to FOLDER] [3.4] [3.5] [3.6] [3.7] [3.8] [haproxy] [sshd]
// The default is all but 3.8, linked from node_modules/.cache/peers. --to copies them.
// Result: etcdctl34; etcd35, etcdctl35 and etcdutl35, likewise for 36 to 38, haproxy and sshd. Exits with 1 if a requested etcd
// is unavailable. Without haproxy or sshd, the tests that need them are skipped; that is an error only with CI=true.
import { spawnSync, type SpawnSyncOptions } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { root } from "./setup.ts";
import { cachedTool, link } from "./tool-cache.mjs";

/** Debian packages of the servers that tests use. */
const SERVERS: Record<string, { packages: string[]; preload?: string; versionFlag: string }> = {
  haproxy: { packages: ["haproxy"], versionFlag: "-v" },
  // Tests supply its users through NSS_WRAPPER_PASSWD, because the system's users may have no shell.
  sshd: { packages: ["openssh-server", "libnss-wrapper"], preload: "libnss_wrapper.so", versionFlag: "-V" },
};

const DEFAULT = ["3.4", "3.5", "3.6", "3.7", ...Object.keys(SERVERS)];
const ALL = [...DEFAULT, "3.8"];

const MODULE_VERSIONS: Record<string, string> = { 3.6: "v3.6.18", 3.7: "v3.7.5", 3.8: "v3.8.0-alpha.0" };

/** The versions that come from Debian: the suites to search, in order, and the packages. */
const DEBIAN: Record<string, { suites: string[]; packages: string[] }> = {
  3.4: { suites: ["bookworm"], packages: ["etcd-client"] },
  3.5: { suites: ["sid", "forky", "trixie"], packages: ["etcd-server", "etcd-client"] },
};

function programsOf(kind: string): string[] {
  return kind === "3.4" ? ["etcdctl"] : ["etcd", "etcdctl", "etcdutl"];
}

function capture(command: string, args: readonly string[], options: SpawnSyncOptions = {}): string {
  const result = spawnSync(command, args, { ...options, encoding: "utf8", maxBuffer: 64 << 20 });
  if (result.error) throw new Error(`${command} cannot be run: ${result.error.message}`);
  if (result.status !== 0) throw new Error(`${command} ${args.join(" ")} failed: ${result.stderr.trim().slice(-2000)}`);
  return result.stdout;
}

/** The archive URLs and signing keys of this system's Debian sources, in both of apt's file formats. */
function debianArchives(): Map<string, string | undefined> {
  const archives = new Map<string, string | undefined>();
  const folder = "/etc/apt/sources.list.d";
  const files = [
    "/etc/apt/sources.list",
    ...(existsSync(folder) ? readdirSync(folder).map((n) => join(folder, n)) : []),
  ];
  for (const file of files.filter((name) => existsSync(name))) {
    const text = readFileSync(file, "utf8");
    if (file.endsWith(".list")) {
      for (const match of text.matchAll(/^deb\s+(?:\[[^\]]*\]\s+)?(\S+\/debian\/?)\s/gm))
        archives.set(match[1], undefined);
    } else if (file.endsWith(".sources")) {
      for (const stanza of text.split(/\n\s*\n/)) {
        const address = /^URIs:\s*(\S+\/debian\/?)\s*$/m.exec(stanza)?.[1];
        if (address) archives.set(address, /^Signed-By:\s*(\/\S+)/m.exec(stanza)?.[1]);
      }
    }
  }
  return archives;
}

/** Unpacks a version from the first Debian suite that has it. Uses a private apt state and leaves the system's unchanged. */
function fetchDebian(kind: string, target: string, work: string): void {
  const archives = debianArchives();
  if (archives.size === 0) throw new Error("this system has no Debian package source");
  const state = join(work, "apt");
  for (const name of ["lists/partial", "cache/archives/partial"]) mkdirSync(join(state, name), { recursive: true });
  const reasons = [];
  for (const suite of DEBIAN[kind].suites) {
    for (const [address, key] of archives) {
      const list = join(work, `${suite}.list`);
      writeFileSync(list, `deb ${key ? `[signed-by=${key}] ` : ""}${address} ${suite} main\n`);
      const apt = [
        ["Dir::Etc::sourcelist", list],
        ["Dir::Etc::sourceparts", "/dev/null"],
        ["Dir::State::lists", join(state, "lists")],
        ["Dir::Cache", join(state, "cache")],
        ["APT::Sandbox::User", "root"],
      ].flatMap(([name, value]) => ["-o", `${name}=${value}`]);
      try {
        capture("apt-get", [...apt, "-q", "update"]);
        capture("apt-get", [...apt, "-q", "download", ...DEBIAN[kind].packages], { cwd: work });
        const packages = readdirSync(work).filter((name) => name.endsWith(".deb"));
        if (!packages.every((name) => name.includes(`_${kind}.`)))
          throw new Error(`it carries ${packages.join(", ")}, not ${kind}`);
        for (const name of packages) capture("dpkg-deb", ["-x", join(work, name), join(work, "root")]);
        for (const name of programsOf(kind))
          install(join(work, "root/usr/bin", name), join(target, name + kind.replace(".", "")));
        return;
      } catch (error) {
        reasons.push(`${suite}: ${(error as Error).message}`);
        for (const name of readdirSync(work)) if (name.endsWith(".deb")) rmSync(join(work, name));
      }
    }
  }
  throw new Error(reasons.join("\n"));
}

/** Builds etcd from its Go modules. A temporary module pins the version, and Go verifies the checksums. */
function buildModules(kind: string, target: string, work: string): void {
  const packages: Record<string, string> = { etcd: "server", etcdctl: "etcdctl", etcdutl: "etcdutl" };
  const module = (name: string) => `go.etcd.io/etcd/${packages[name]}/v3`;
  // The programs of 3.8.0-alpha.0 require the libraries of 3.7.0-beta.0, and would report that version.
  const requires = [...Object.values(packages), "api", "client", "client/pkg", "pkg"].map(
    (path) => `\tgo.etcd.io/etcd/${path}/v3 ${MODULE_VERSIONS[kind]}`,
  );
  writeFileSync(join(work, "go.mod"), `module peers\n\ngo 1.24\n\nrequire (\n${requires.join("\n")}\n)\n`);
  // etcd's root module cannot be imported; its main function only calls the server module.
  mkdirSync(join(work, "etcd"));
  writeFileSync(
    join(work, "etcd/main.go"),
    `package main\n\nimport (\n\t"os"\n\n\t"${module("etcd")}/etcdmain"\n)\n\nfunc main() { etcdmain.Main(os.Args) }\n`,
  );
  writeFileSync(
    join(work, "tools.go"),
    `//go:build tools\n\npackage peers\n\nimport (\n\t_ "${module("etcdctl")}"\n\t_ "${module("etcdutl")}"\n)\n`,
  );
  // With Go 1.27, the x/net of 3.8.0-alpha.0 lacks a constant that gRPC needs, unless this tag is set.
  const flags = kind === "3.8" ? "-mod=mod -tags=http2legacy" : "-mod=mod";
  const options = { cwd: work, env: { ...process.env, CGO_ENABLED: "0", GOFLAGS: flags } };
  capture("go", ["mod", "tidy"], options);
  for (const name of Object.keys(packages)) {
    const output = join(target, `${name}${kind.replace(".", "")}`);
    capture("go", ["build", "-trimpath", "-o", output, name === "etcd" ? "./etcd" : module(name)], options);
  }
}

/** Unpacks a server and its missing dependencies, and writes a wrapper script `name` that starts it with them. */
function fetchServer(name: string, target: string, work: string): void {
  const { packages, preload } = SERVERS[name];
  const wanted = capture("apt-get", ["-qq", "--print-uris", "install", "--no-install-recommends", ...packages]);
  const missing = Array.from(wanted.matchAll(/ ([a-z0-9.+-]+)_\S+\.deb /g), ([, found]) => found);
  const names = new Set([...packages, ...missing]);
  capture("apt-get", ["-q", "-o", "APT::Sandbox::User=root", "download", ...names], { cwd: work });
  const folder = join(target, `${name}-root`);
  mkdirSync(folder, { recursive: true });
  for (const file of readdirSync(work))
    if (file.endsWith(".deb")) capture("dpkg-deb", ["-x", join(work, file), folder]);
  const libraries = readdirSync(join(folder, "usr/lib"))
    .filter((found) => found.includes("-linux-"))
    .map((found) => `$root/usr/lib/${found}`);
  const preloaded = preload === undefined ? "" : `LD_PRELOAD="${libraries[0]}/${preload}" `;
  writeFileSync(
    join(target, name),
    `#!/bin/sh\nroot="$(cd "$(dirname "$0")" && pwd)/${name}-root"\n` +
      `${preloaded}LD_LIBRARY_PATH="${libraries.join(":")}" exec "$root/usr/sbin/${name}" "$@"\n`,
  );
  chmodSync(join(target, name), 0o755);
}

function install(from: string, to: string): void {
  copyFileSync(from, to);
  chmodSync(to, 0o755);
}

/** @returns the folder of the programs in the tool cache. */
function cachedPeer(kind: string): string {
  const fetch = kind in SERVERS ? fetchServer : kind in DEBIAN ? fetchDebian : buildModules;
  // Debian's programs use the system's libraries.
  const source = MODULE_VERSIONS[kind] ?? [SERVERS[kind] ?? DEBIAN[kind], readFileSync("/etc/os-release", "utf8")];
  return cachedTool(kind in SERVERS ? kind : `etcd-${kind}`, [String(fetch), source], (folder) => {
    const work = mkdtempSync(join(tmpdir(), "quorate-peers-"));
    try {
      fetch(kind, folder, work);
    } finally {
      rmSync(work, { recursive: true, force: true });
    }
  });
}

function copy(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true });
  cpSync(from, to, { recursive: true, verbatimSymlinks: true });
}

function argumentsOf(argv: readonly string[]) {
  const at = argv.indexOf("--to");
  const target = at >= 0 ? argv[at + 1] : join(root, "node_modules/.cache/peers");
  const kinds = argv.filter((_, index) => at < 0 || (index !== at && index !== at + 1));
  const wanted = kinds.length > 0 ? kinds : DEFAULT;
  const unknown = wanted.filter((kind) => !ALL.includes(kind));
  if (target === undefined || unknown.length > 0) {
    console.error("usage: node scripts/fetch-peers.ts [--to FOLDER] [3.4] [3.5] [3.6] [3.7] [3.8] [haproxy] [sshd]");
    process.exit(2);
  }
  return { target, wanted, provide: at >= 0 ? copy : link };
}

const { target, wanted, provide } = argumentsOf(process.argv.slice(2));
mkdirSync(target, { recursive: true });
let failed = 0;
for (const kind of wanted) {
  const server = SERVERS[kind];
  const isRequired = server === undefined || process.env["CI"] === "true";
  const suffix = kind.replace(".", "");
  const programs = server ? [kind] : programsOf(kind).map((name) => name + suffix);
  const names = programs.map((name) => join(target, name));
  try {
    const folder = cachedPeer(kind);
    for (const name of readdirSync(folder)) provide(join(folder, name), join(target, name));
  } catch (error) {
    console.error(`${server ? kind : `etcd ${kind}`} is unavailable: ${(error as Error).message}`);
    if (isRequired) failed++;
    continue;
  }
  const versionFlag = server?.versionFlag ?? (kind === "3.4" ? "version" : "--version");
  // sshd prints its version to stderr; before 9.3, as part of an error.
  const { stdout, stderr } = spawnSync(names[0], [versionFlag], { encoding: "utf8" });
  const version = `${stdout}${stderr}`.split("\n").find((line) => /\d\.\d/.test(line));
  if (version === undefined && isRequired) failed++;
  console.log(`${names[0]}: ${version ?? "failed to run"} (in ${dirname(names[0])})`);
}
process.exit(failed === 0 ? 0 : 1);

// node scripts/check-layers.ts [PROJECT]: enforces the rules of ARCHITECTURE.md on PROJECT/src. Fails on an upward import, an
// import cycle, direct use of clocks, randomness or I/O outside the host files, and asynchronous code in a core.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { builtinModules, isBuiltin } from "node:module";
import { tmpdir } from "node:os";
import { join, posix, resolve } from "node:path";
import { type CallExpression, type NewExpression, type Node, parseSync, Visitor } from "oxc-parser";
import { root } from "./setup.ts";

/**
 * Folders and files below src/ that may use Node.js, src/platform/node and any package directly. All other code gets clock,
 * randomness, disk and network from the interfaces in src/platform, so that the simulator can replace them.
 */
const host = [
  "platform/node/",
  "cli/",
  "embed/",
  "testing/",
  // Runs in a browser, or serves it.
  "tools/console/page/",
  "tools/console/server/http-server.ts",
  "tools/console/server/assets.ts",
  "client/api/connect.ts",
  // Starts child processes and reads key files and free space.
  "backup/age-identities.ts",
  "backup/backup-scheduler.ts",
  "backup/backup-tool.ts",
  "backup/child-memory.ts",
  "backup/encrypt.ts",
  "backup/prepare-backups.ts",
  "backup/snapshot-pipeline.ts",
  "backup/take-backup.ts",
  // Loads and uses the AWS SDK.
  "backup/store/aws-settings.ts",
  "backup/store/credential-process.ts",
  "backup/store/open-store.ts",
  "backup/store/proxy-agents.ts",
  "backup/store/s3-connection.ts",
  "backup/store/s3-listing.ts",
  "backup/store/s3-store.ts",
  // Runs SSH and changes file owners.
  "tools/recovery/copy-remote.ts",
  "tools/recovery/file-owner.ts",
  "tools/recovery/subprocess.ts",
  // Reports on the process itself.
  "http-api/debug-vars.ts",
  "http-api/metrics/member-metrics.ts",
  "http-api/metrics/metrics-handler.ts",
  "http-api/metrics/runtime-metrics.ts",
  "http-api/pprof/",
  // Uses the HTTP/1 parser of node:http on connections that the platform accepted.
  "http-api/server.ts",
  // Hashes passwords on a worker thread.
  "server/auth/bcrypt.ts",
  "server/auth/passwords.ts",
  // Uses yauzl on a file that the platform opened.
  "offline/unpack/zip.ts",
  // Seeds a hash table; the result does not depend on the seed.
  "offline/inspect/live-rows.ts",
  "offline/inspect/record-table.ts",
  // Loads node:crypto on demand, for SHA-256 only.
  "client/tools/snapshot-download.ts",
  // Waits for pending promises between simulated events.
  "platform/virtual/scheduler.ts",
  // Finds a test hook on globalThis.
  "base/counter.ts",
  // Finds WebAssembly on globalThis.
  "base/crc32c-kernel.ts",
  // Holds released buffers weakly; their contents are arbitrary, so no result depends on a collection.
  "base/buffer-pool.ts",
];

/** Layers that are also synchronous: no `async`, `await`, promises or microtasks. */
const cores = ["base", "x509", "wire", "raft", "mvcc", "lease", "auth", "alarm", "membership"];
/** Promise helpers for the layers above the cores. */
const asynchronousCoreFiles = ["base/failpoint-path.ts", "base/failpoints.ts", "base/promised.ts"];

/** Packages, and built-in modules or some of their exports, that only compute. */
const purePackages = [
  "@bufbuild/protobuf/wire",
  "@exodus/bytes/encoding-lite.js",
  "@noble/ciphers/salsa.js",
  "cborg",
  "diff",
  "temporal-polyfill",
  "yaml",
];
const pureModules = ["buffer", "events", "stream", "stream/promises", "string_decoder", "path", "util", "zlib"];
const pureExports: Record<string, string[]> = {
  crypto: [
    "constants",
    "createCipheriv",
    "createDecipheriv",
    "createHash",
    "createHmac",
    "timingSafeEqual",
    "sign",
    "verify",
    "KeyObject",
    "createPrivateKey",
    "createPublicKey",
    "createSecretKey",
  ],
  net: ["isIP", "isIPv4", "isIPv6"],
};

const hostGlobals = [
  "setTimeout",
  "setInterval",
  "setImmediate",
  "performance",
  "Temporal",
  "crypto",
  "process",
  "console",
  "navigator",
  "fetch",
  "WebSocket",
  "EventSource",
  "Worker",
  "Atomics",
  "MessageChannel",
  "BroadcastChannel",
  "WeakRef",
  "FinalizationRegistry",
  // Each of these gives access to all the globals above.
  "globalThis",
  "global",
  "require",
  "eval",
  "Function",
];

const protocols = ["base", "platform", "wire", "client-budget", "http2", "grpc"];
const formats = ["storage/bbolt", "storage/wal", "storage/snap", "storage/backend", "storage/member"];
const replicated = ["mvcc", "lease", "auth", "alarm", "membership"];
const member = [...protocols, "http1", "raft", ...formats, ...replicated, "peer", "hashes"];
const serverModules = "usage contract auth consensus apply background cluster space bootstrap statistics services"
  .split(" ")
  .map((name) => `server/${name}`);
const belowEmbed = [
  ...member,
  "server",
  ...serverModules,
  "http-api",
  "client",
  "discovery",
  "backup",
  "repair",
  "audit",
];

/** Layer (longest folder prefix below src/) → the layers it may import besides itself. */
const allowed: Record<string, string[]> = {
  base: [],
  x509: ["base"],
  platform: ["base", "x509"],
  wire: ["base", "platform"],
  http1: ["base", "platform"],
  "client-budget": ["base", "platform"],
  http2: ["base", "platform", "wire", "client-budget"],
  grpc: ["base", "platform", "wire", "client-budget", "http2"],
  raft: ["base", "wire"],
  "storage/bbolt": ["base", "platform"],
  "storage/member": ["base", "platform"],
  "storage/wal": ["base", "platform", "wire"],
  "storage/snap": ["base", "platform", "wire"],
  "storage/backend": ["base", "platform", "wire", "storage/bbolt"],
  mvcc: ["base", "wire", "storage/backend"],
  lease: ["base", "wire", "storage/backend"],
  auth: ["base", "wire", "storage/backend"],
  alarm: ["base", "wire", "storage/backend"],
  membership: ["base", "wire", "storage/backend"],
  peer: [...protocols, "http1", "raft", "storage/snap", "membership"],
  hashes: ["base", "platform", "wire", "mvcc", "membership", "peer", "client"],
  // The modules of a member, from the bottom up; "server" assembles them.
  "server/usage": ["base", "wire", "mvcc"],
  "server/contract": [...member, "server/usage"],
  "server/auth": [...member, "server/contract"],
  "server/consensus": [...member, "server/contract"],
  "server/apply": [...member, "server/contract", "server/auth", "server/consensus"],
  "server/background": [...member, "server/usage", "server/contract", "server/consensus", "server/apply"],
  "server/cluster": [...member, "server/contract", "server/consensus", "server/apply", "server/background"],
  "server/space": [...member, "server/usage", "server/contract", "server/consensus", "server/apply", "server/cluster"],
  "server/bootstrap": [...member, "server/contract", "server/consensus", "server/apply", "server/cluster"],
  "server/statistics": [...member, "server/contract"],
  "server/services": [...member, "server/usage", "server/contract", "server/apply", "server/statistics"],
  server: [...member, ...serverModules],
  "http-api": [...protocols, "http1", "alarm", "membership", "server", ...serverModules],
  audit: [...protocols, "auth", "server/contract"],
  client: protocols,
  discovery: ["base", "platform", "wire", "http1", "membership", "peer", "client"],
  proxy: [...protocols, "http1", "client", "discovery", "http-api"],
  backup: [...protocols, "http1", "peer", ...formats, ...replicated, "server", ...serverModules],
  "backup/follow": [...member, "client", ...serverModules, "backup"],
  repair: [...member, "client", "server", ...serverModules],
  "auto-join": [...member, "client", ...serverModules, "backup", "repair", "offline/restore"],
  "offline/inspect": ["base", "platform", "wire", ...formats, "mvcc"],
  "offline/unpack": ["base", "platform", "storage/bbolt"],
  "tools/kubernetes": ["base", "wire"],
  "tools/history": [
    ...member,
    "server/apply",
    "client",
    "offline/inspect",
    "backup",
    "offline/restore",
    "tools/kubernetes",
  ],
  "tools/undelete": ["offline/inspect", "base", "platform", "wire", "client", "tools/kubernetes", "tools/history"],
  "tools/changes": [
    "offline/inspect",
    "base",
    "platform",
    "wire",
    "client",
    "tools/kubernetes",
    "tools/history",
    "tools/undelete",
  ],
  "offline/migrate": [...member, ...serverModules],
  "offline/restore": [...member, ...serverModules, "backup", "offline/inspect", "offline/unpack"],
  "tools/recovery": [
    ...member,
    ...serverModules,
    "backup",
    "repair",
    "offline/inspect",
    "offline/restore",
    "offline/unpack",
  ],
  "tools/diagnosis": [
    ...member,
    "client",
    "offline/inspect",
    "server/usage",
    "server/contract",
    "server/space",
    "server/statistics",
  ],
  "tools/console": ["base", "tools/diagnosis"],
  "tools/console/page": ["base", "tools/diagnosis", "tools/console"],
  "tools/console/server": [
    "base",
    "platform",
    "wire",
    "mvcc",
    "server/usage",
    "client",
    "tools/diagnosis",
    "tools/kubernetes",
    "tools/history",
    "tools/changes",
    "tools/console",
  ],
  embed: [...belowEmbed, "x509", "auto-join"],
  // Reads a member's flags from its unit file or manifest.
  "tools/recovery/launch": ["base", "embed"],
  cli: [
    ...belowEmbed,
    "tools/diagnosis",
    "tools/console",
    "tools/console/server",
    "backup/follow",
    "proxy",
    "embed",
    "offline/inspect",
    "offline/migrate",
    "offline/restore",
    "offline/unpack",
    "tools/recovery",
    "tools/recovery/launch",
    "tools/kubernetes",
    "tools/history",
    "tools/undelete",
    "tools/changes",
  ],
  testing: ["base", "platform", "wire", "client", "embed"],
};

const source = join(resolve(process.argv[2] ?? root), "src");
const files = readdirSync(source, { recursive: true, encoding: "utf8" })
  .map((name) => name.split("\\").join("/"))
  .filter((name) => /\.[cm]?[jt]sx?$/.test(name));
const problems: string[] = [];

function layerOf(file: string): string {
  const parts = file.split("/");
  const prefixes = parts.map((_, index) => parts.slice(0, index + 1).join("/"));
  return prefixes.findLast((prefix) => prefix in allowed) ?? parts[0];
}

// `allowed` may only narrow the table of ARCHITECTURE.md, whose first row is the highest layer.
const rows = readFileSync(join(root, "ARCHITECTURE.md"), "utf8").match(/^\| `src\/[^|]*/gm) ?? [];
const rowOf = (layer: string) => rows.findIndex((row) => row.includes(`\`src/${layer.split("/")[0]}/\``));
for (const [layer, targets] of Object.entries(allowed)) {
  if (rowOf(layer) < 0) problems.push(`ARCHITECTURE.md has no row for ${layer}`);
  for (const target of targets.filter((each) => rowOf(each) < rowOf(layer)))
    problems.push(`${layer} is allowed to import ${target}, which is in a higher row of ARCHITECTURE.md`);
}

const isTest = (file: string) => /\.test\.tsx?$/.test(file);
const isHost = (file: string) => host.some((path) => (path.endsWith("/") ? file.startsWith(path) : file === path));
const isCore = (file: string) => cores.includes(layerOf(file)) && !asynchronousCoreFiles.includes(file);

/** Returns the modules that a file imports, and reports the syntax for which the linter has no rule. */
function scan(file: string): string[] {
  const text = readFileSync(join(source, file), "utf8");
  const { program, errors } = parseSync(file, text);
  if (errors.length > 0) problems.push(`${file}: ${errors[0].message}`);
  const report = (node: Node, message: string) =>
    problems.push(`${file}:${text.slice(0, node.start).split("\n").length}: ${message}`);
  const names: string[] = [];
  const addImport = (node: Node & { source: Node | null }) => {
    if (node.source?.type === "Literal" && typeof node.source.value === "string") names.push(node.source.value);
    else if (node.source) report(node, "the module name of an import must be a string literal");
  };
  const checkDate = (node: CallExpression | NewExpression) => {
    if (isHost(file) || node.callee.type !== "Identifier" || node.callee.name !== "Date") return;
    if (node.type === "CallExpression" || node.arguments.length === 0) report(node, "Date reads the host's clock");
  };
  const checkAwait = (node: Node & { await?: boolean }) => {
    if (isCore(file) && node.await !== false) report(node, "await in a core");
  };
  new Visitor({
    ImportDeclaration: addImport,
    ImportExpression: addImport,
    ExportAllDeclaration: addImport,
    ExportNamedDeclaration: addImport,
    TSImportType: addImport,
    CallExpression: checkDate,
    NewExpression: checkDate,
    AwaitExpression: checkAwait,
    ForOfStatement: checkAwait,
  }).visit(program);
  return names;
}

/** Returns the source files that a file imports. */
function checkImports(file: string): string[] {
  const layer = layerOf(file);
  const targets = [];
  for (const name of scan(file)) {
    if (!name.startsWith(".")) {
      if (!isHost(file) && !isBuiltin(name) && !purePackages.includes(name))
        problems.push(`${file}: only host files may import the package ${name}`);
      continue;
    }
    const target = posix.join(posix.dirname(file), name);
    const targetLayer = layerOf(target);
    targets.push(target);
    if (isTest(target)) problems.push(`${file}: imports a test (${name})`);
    else if (targetLayer !== layer && !(allowed[layer] ?? []).includes(targetLayer))
      problems.push(`${file}: ${layer} may not import ${targetLayer} (${name})`);
    else if (target.startsWith("platform/node/") && !isHost(file))
      problems.push(`${file}: only host files may import platform/node (${name})`);
  }
  return targets;
}

/** The linter's rules for files that are not host files. */
function restrictions({ core }: { core: boolean }): object {
  const modules = [...new Set([...builtinModules.map((name) => name.replace("node:", "")), "sea", "sqlite", "test"])];
  const paths = modules
    .filter((name) => !pureModules.includes(name))
    .flatMap((name) =>
      [name, `node:${name}`].map((spelling) => ({
        name: spelling,
        allowTypeImports: true,
        allowImportNames: pureExports[name],
      })),
    );
  return {
    "no-restricted-imports": ["error", { paths }],
    "no-restricted-globals": ["error", ...hostGlobals, ...(core ? ["Promise", "queueMicrotask"] : [])],
    "no-restricted-properties": [
      "error",
      { object: "Date", allowProperties: ["parse", "UTC"] },
      { object: "Temporal", allowProperties: ["Instant", "PlainDateTime"] },
      { object: "Math", property: "random" },
      { object: "AbortSignal", property: "timeout" },
    ],
    "typescript/no-require-imports": "error",
    "oxc/no-async-await": core ? "error" : "off",
  };
}

function lint(paths: readonly string[], rules: object): void {
  if (paths.length === 0) return;
  const folder = mkdtempSync(join(tmpdir(), "quorate-layers-"));
  try {
    const config = join(folder, "oxlintrc.json");
    writeFileSync(
      config,
      JSON.stringify({ plugins: ["typescript", "oxc"], categories: { correctness: "off" }, rules }),
    );
    const oxlint = join(root, "node_modules", "oxlint", "bin", "oxlint");
    const args = [oxlint, "--config", config, "--format", "json", "--no-ignore", ...paths];
    const result = spawnSync(process.execPath, args, { cwd: source, encoding: "utf8", maxBuffer: 2 ** 28 });
    if (!result.stdout?.startsWith("{"))
      throw new Error(`oxlint failed: ${result.error ?? result.stdout + result.stderr}`);
    const { diagnostics, number_of_files: linted } = JSON.parse(result.stdout) as {
      diagnostics: { filename: string; labels: { span: { line: number } }[]; message: string }[];
      number_of_files: number;
    };
    if (linted !== paths.length) problems.push(`oxlint read ${linted} of ${paths.length} files`);
    for (const { filename, labels, message } of diagnostics)
      problems.push(`${filename}:${labels[0]?.span.line}: ${message} (see "host" and "cores" in check-layers.ts)`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

const imports = new Map<string, string[]>();
for (const file of files) {
  if (!(layerOf(file) in allowed)) problems.push(`${file}: no layer is declared for ${layerOf(file)}`);
  if (!isTest(file)) imports.set(file, checkImports(file));
}
for (const core of [true, false]) {
  const restricted = [...imports.keys()].filter((file) => !isHost(file) && isCore(file) === core);
  lint(restricted, restrictions({ core }));
}

/** Groups of files that implement one component. Import cycles within a group are allowed. */
const together = [
  ["platform/virtual/network.ts", "platform/virtual/connection.ts"],
  ["storage/bbolt/bucket.ts", "storage/bbolt/append.ts", "storage/bbolt/rebalance.ts", "storage/bbolt/tx.ts"],
  [
    "http2/session.ts",
    "http2/frame-receiver.ts",
    "http2/session-owner.ts",
    "http2/session-streams.ts",
    "http2/send-scheduler.ts",
    "http2/stream.ts",
  ],
  ["grpc/server-connection.ts", "grpc/server-call.ts"],
  [
    "mvcc/watch/watch-hub.ts",
    "mvcc/watch/watch-stream.ts",
    "mvcc/watch/watcher.ts",
    "mvcc/watch/watch-group.ts",
    "mvcc/watch/unsynced-watchers.ts",
    "mvcc/watch/watch-index.ts",
    "mvcc/watch/range-groups.ts",
  ],
];

// Type imports count towards a cycle too: a reader of one file needs the others.
const state = new Map<string, "open" | "done">();
function visit(file: string, path: readonly string[]): void {
  if (state.get(file) === "done" || !imports.has(file)) return;
  if (state.get(file) === "open") {
    const cycle = path.slice(path.indexOf(file));
    if (together.some((group) => cycle.every((each) => group.includes(each)))) return;
    problems.push(`import cycle: ${[...cycle, file].join(" -> ")}`);
    return;
  }
  state.set(file, "open");
  for (const target of imports.get(file)!) visit(target, [...path, file]);
  state.set(file, "done");
}
for (const file of imports.keys()) visit(file, []);

for (const problem of problems) console.error(problem);
console.log(`${files.length} files, ${problems.length} layer problems`);
process.exit(problems.length === 0 ? 0 : 1);

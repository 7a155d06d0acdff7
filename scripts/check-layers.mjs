// Imports point downward only. Reads every source file and fails on an upward import, an import cycle
// between files, and on clocks, chance or I/O outside the platform layer.
import { readFileSync, readdirSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { root } from "./setup.mjs";

const cores = [
  "base",
  "x509",
  "wire",
  "http2",
  "grpc",
  "raft",
  "storage",
  "mvcc",
  "lease",
  "auth",
  "alarm",
  "membership",
];

const protocols = ["base", "platform", "wire", "http2", "grpc"];
const formats = ["storage/bbolt", "storage/wal", "storage/snap", "storage/backend"];
const replicated = ["mvcc", "lease", "auth", "alarm", "membership"];
const member = [...protocols, "http1", "raft", ...formats, ...replicated, "peer"];
const rooms = ["contract", "auth", "consensus", "apply", "background", "cluster", "space", "bootstrap", "services"].map(
  (room) => `server/${room}`,
);
const around = [...member, "server", ...rooms, "http", "client", "discovery", "backup", "repair"];

/** Layer (longest folder prefix below src/) → the layers it may import besides itself. */
const allowed = {
  base: [],
  x509: ["base"],
  platform: ["base", "x509"],
  wire: ["base", "platform"],
  http1: ["base", "platform"],
  http2: ["base", "platform", "wire"],
  grpc: ["base", "platform", "wire", "http2"],
  raft: ["base", "wire"],
  "storage/bbolt": ["base", "platform"],
  "storage/wal": ["base", "platform", "wire"],
  "storage/snap": ["base", "platform", "wire"],
  "storage/backend": ["base", "platform", "wire", "storage/bbolt"],
  mvcc: ["base", "wire", "storage/backend"],
  lease: ["base", "wire", "storage/backend"],
  auth: ["base", "wire", "storage/backend"],
  alarm: ["base", "wire", "storage/backend"],
  membership: ["base", "wire", "storage/backend"],
  peer: [...protocols, "http1", "raft", "storage/snap", "membership"],
  // The rooms of a member, from the bottom up; "server" is what puts them together.
  "server/contract": member,
  "server/auth": [...member, "server/contract"],
  "server/consensus": [...member, "server/contract"],
  "server/apply": [...member, "server/contract", "server/auth", "server/consensus"],
  "server/background": [...member, "server/contract", "server/consensus", "server/apply"],
  "server/cluster": [...member, "server/contract", "server/consensus", "server/apply", "server/background"],
  "server/space": [...member, "server/contract", "server/consensus", "server/apply", "server/cluster"],
  "server/bootstrap": [...member, "server/contract", "server/consensus", "server/apply", "server/cluster"],
  "server/services": [...member, "server/contract", "server/apply"],
  server: [...member, ...rooms],
  http: [...protocols, "http1", "alarm", "membership", "server", ...rooms],
  client: protocols,
  discovery: ["base", "platform", "wire", "http1", "membership", "peer", "client"],
  proxy: [...protocols, "client", "discovery", "http"],
  backup: [...protocols, ...formats, ...replicated, "server", ...rooms],
  repair: [...member, "client", "server", ...rooms],
  inspect: ["base", "wire", ...formats, "mvcc"],
  migrate: [...member, ...rooms],
  restore: [...member, ...rooms, "inspect"],
  recovery: [...member, ...rooms, "backup", "repair", "inspect", "restore"],
  embed: around,
  cli: [...around, "proxy", "embed", "inspect", "migrate", "restore", "recovery"],
  testing: ["base", "platform", "wire", "client", "embed"],
};

const source = join(root, "src");
const files = readdirSync(source, { recursive: true })
  .map((name) => name.split("\\").join("/"))
  .filter((name) => name.endsWith(".ts"));
const problems = [];

function layerOf(file) {
  const parts = file.split("/");
  const two = parts.slice(0, 2).join("/");
  if (two in allowed) return two;
  return parts[0];
}

const imports = new Map();
for (const file of files) {
  const isTest = /\.(test|bench)\.ts$/.test(file);
  const text = readFileSync(join(source, file), "utf8");
  const layer = layerOf(file);
  if (!(layer in allowed)) problems.push(`${file}: no layer is declared for ${layer}`);
  const targets = [];
  for (const match of text.matchAll(
    /^\s*(?:import|export)\s[^;]*?from\s+"([^"]+)"|^\s*import\s+"([^"]+)"|\bimport\("([^"]+)"\)/gm,
  )) {
    const name = match[1] ?? match[2] ?? match[3];
    if (name.startsWith(".")) {
      const target = relative(source, resolve(source, dirname(file), name))
        .split("\\")
        .join("/");
      const targetLayer = layerOf(target);
      targets.push(target);
      if (isTest || targetLayer === layer) continue;
      if (!(allowed[layer] ?? []).includes(targetLayer))
        problems.push(`${file}: ${layer} may not import ${targetLayer} (${name})`);
    } else if (name.startsWith("node:") && !isTest) {
      const pure = ["node:buffer", "node:util", "node:path"];
      const floor = layer.split("/")[0];
      const edge = [
        "platform",
        "http",
        "backup",
        "inspect",
        "restore",
        "recovery",
        "embed",
        "cli",
        "client",
        "server",
      ].includes(floor);
      if (!edge && !pure.includes(name)) problems.push(`${file}: ${layer} may not import ${name}`);
      if (
        ["server", "client", "http"].includes(floor) &&
        ["node:fs", "node:net", "node:dns", "node:timers"].includes(name)
      ) {
        problems.push(`${file}: ${name} belongs behind platform`);
      }
    }
  }
  if (!isTest) imports.set(file, targets);
  if (!isTest && [...cores, "server", "peer", "proxy"].includes(file.split("/")[0])) {
    for (const match of text.matchAll(
      /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|performance\.now|process\.hrtime)\s*\(/g,
    )) {
      const line = text.slice(0, match.index).split("\n").length;
      const before = text.slice(text.lastIndexOf("\n", match.index) + 1, match.index);
      if (/^\s*(\*|\/\/)/.test(before) || /[\w.]$/.test(before) || before.trimEnd().endsWith(".")) continue;
      problems.push(`${file}:${line}: ${match[1]} outside platform`);
    }
  }
}

/** Objects that know each other, written as one thing in several files: circles among the files of one line are meant. */
const together = [
  ["platform/virtual/network.ts", "platform/virtual/connection.ts"],
  ["storage/bbolt/bucket.ts", "storage/bbolt/append.ts", "storage/bbolt/tx.ts"],
  [
    "http2/session.ts",
    "http2/frame-receiver.ts",
    "http2/session-owner.ts",
    "http2/session-streams.ts",
    "http2/stream.ts",
  ],
  ["http2/session.ts", "http2/session-owner.ts", "http2/send-scheduler.ts", "http2/frame-receiver.ts"],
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

// Circles between files. Imports of types count, too: whoever reads one of the files needs the others.
const state = new Map();
function visit(file, path) {
  if (state.get(file) === "done" || !imports.has(file)) return;
  if (state.get(file) === "open") {
    const circle = path.slice(path.indexOf(file));
    if (together.some((group) => circle.every((each) => group.includes(each)))) return;
    problems.push(`import cycle: ${[...circle, file].join(" -> ")}`);
    return;
  }
  state.set(file, "open");
  for (const target of imports.get(file)) visit(target, [...path, file]);
  state.set(file, "done");
}
for (const file of imports.keys()) visit(file, []);

for (const problem of problems) console.error(problem);
console.log(`${files.length} files, ${problems.length} layer problems`);
process.exit(problems.length === 0 ? 0 : 1);

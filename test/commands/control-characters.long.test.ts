/**
 * No `quorate` command prints a control character from a name, in any format. The members, keys, values and paths here all have
 * such names, and each command has a row.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { runnablePaths } from "../../src/cli/quorate/command-line/contract.ts";
import { program as quorate } from "../../src/cli/quorate/program.ts";
import { connect } from "../../src/client/api/index.ts";
import { pathName } from "../../src/cli/shared/command.ts";
import { eventually } from "../support/eventually.ts";
import {
  defaultTimeoutMs as timeoutMs,
  freePorts,
  memberFlags,
  program,
  removeFolder,
  runAsync,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

/** Clears the screen in 7 and 8 bits, rings the bell, returns the cursor and deletes. */
const odd = "odd\x1b[2J\x9b2J\x07\r\x7fend";
/** A name from the cluster must not start a line of its own either. */
const name = `${odd}\nforged`;
const raw = /(?![\t\n])\p{Cc}|^forged/mu;
const escaped = /odd.{0,4}\\+(u001b|x1b|033)/;

const temporary = temporaryFolder();
const folder = join(temporary, odd);
const path = (file: string): string => join(folder, file);
const recipient = await identityToRecipient(await generateIdentity());
const servers: ServerProcess[] = [];
let fileCount = 0;
const newPath = (): string => path(`new-${fileCount++}`);

interface Row {
  readonly args: () => readonly string[];
  /** Default 0. */
  readonly codes?: readonly number[];
  /** The command runs until it is stopped, which happens after this output. */
  readonly until?: RegExp;
  /** The formats whose output has no name. */
  readonly nameless?: readonly string[];
}

const both = ["simple", "json"];
const follow = (repository: string): string[] => [
  `--data-dir=${path("m0")}`,
  `--dir=${repository}`,
  `--work-dir=${newPath()}`,
];

const table: Readonly<Record<string, readonly Row[]>> = {
  "backup adopt": [{ args: () => [`--dir=${path("missing")}`, "--timeline=1"], codes: [1] }],
  "backup base": [{ args: () => [] }],
  "backup encrypt": [{ args: () => [path("snapshot.db"), newPath(), `--recipient=${recipient}`], nameless: ["json"] }],
  "backup follow": [{ args: () => follow(newPath()), until: escaped }],
  "backup list": [
    { args: () => [`--dir=${path("backups")}`], nameless: both },
    { args: () => [`--dir=${path("missing")}`], codes: [1] },
  ],
  "backup save": [
    { args: () => [`--dir=${newPath()}`], nameless: both },
    { args: () => [`--dir=${path("snapshot.db/below")}`], codes: [1] },
  ],
  "backup verify": [
    { args: () => [path("snapshot.db")], nameless: ["json"] },
    { args: () => [path("repository")], nameless: both },
  ],
  changes: [{ args: () => ["odd", "--diff"] }],
  completion: [{ args: () => [`--${odd}`], codes: [128] }],
  console: [
    { args: () => [], until: /token=/, nameless: both },
    { args: () => [`--snapshot=${path("missing")}`], codes: [1] },
  ],
  defrag: [
    { args: () => ["--cluster"], nameless: both },
    { args: () => [`--defrag-rule=${odd}`], codes: [128] },
  ],
  disarm: [
    { args: () => ["CORRUPT"], nameless: both },
    { args: () => [`--${odd}`], codes: [128] },
  ],
  doctor: [{ args: () => [], codes: [0, 1, 2] }],
  get: [{ args: () => [`${name}/kept`] }, { args: () => ["odd", "--prefix", "--keys-only"] }],
  help: [{ args: () => [odd], codes: [2] }],
  history: [{ args: () => [`${name}/deleted`] }],
  "local-cluster": [{ args: () => ["--members=1", `--data-dir=${newPath()}`], until: /\.log/ }],
  "member add": [{ args: () => [`${odd}=http://127.0.0.1:1`, "--dry-run"] }],
  "member replace": [{ args: () => [`${name}-1`, "--with=new=http://127.0.0.1:1", "--dry-run"] }],
  "member scale-in": [{ args: () => ["1", "--dry-run"], codes: [1] }],
  preflight: [{ args: () => [`--dir=${path("missing")}`], codes: [1] }],
  recover: [
    { args: () => [`--from=${path("stopped")}`, `--to=${newPath()}`], codes: [0, 1] },
    { args: () => [`--from=${path("snapshot.db")}`, `--to=${newPath()}`], codes: [0, 1] },
  ],
  "recover send": [{ args: () => [path("stopped"), "host:/data", "--ssh=false"], codes: [1] }],
  restore: [{ args: () => [`--from=${path("repository")}`, `--data-dir=${newPath()}`] }],
  revert: [{ args: () => ["odd", "--since=1", "--diff", "--dry-run"] }],
  space: [{ args: () => ["--cluster"] }, { args: () => [`--snapshot=${path("snapshot.db")}`] }],
  top: [{ args: () => ["--once"] }],
  undelete: [{ args: () => ["odd", "--dry-run"] }],
  version: [{ args: () => [odd], codes: [128] }],
};

async function startMembers(dataDirs: readonly string[], flags: readonly string[] = []): Promise<ServerProcess[]> {
  const ports = await freePorts(2 * dataDirs.length);
  const members = dataDirs.map((dataDir, at) => ({
    name: `${name}-${at}`,
    dataDir: path(dataDir),
    clientUrl: `http://127.0.0.1:${ports[2 * at]}`,
    peerUrl: `http://127.0.0.1:${ports[2 * at + 1]}`,
  }));
  const initialCluster = members.map((member) => `${member.name}=${member.peerUrl}`).join(",");
  const started = members.map((member, at) =>
    ServerProcess.spawn({
      command: program("etcd"),
      flags: [...memberFlags({ ...member, initialCluster }), ...flags],
      env: {},
      port: ports[2 * at],
      peerUrl: member.peerUrl,
    }),
  );
  servers.push(...started);
  await Promise.all(started.map((server) => server.ready()));
  return started;
}

let environment: Record<string, string>;

beforeAll(async () => {
  mkdirSync(path("repository"), { recursive: true });
  const [stopped] = await startMembers(["stopped"]);
  await stopped.stop();
  const [{ endpoint }] = await startMembers(["m0", "m1"], [`--quorate-backup-url=${path("repository")}`]);
  environment = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_COMMAND_TIMEOUT: "1m" };
  await using client = await connect({ endpoints: endpoint, timeoutMs });
  for (const key of ["kept", "deleted"]) await client.put(`${name}/${key}`, JSON.stringify({ odd }));
  await client.delete(`${name}/deleted`);
  const run = (...args: string[]): string => runSync(program("quorate"), args, { env: environment }).stderr;
  await eventually("the repository has a base", () => run("backup", "base") === "");
  run("backup", "save", `--dir=${path("backups")}`);
  const [saved] = readdirSync(path("backups")).filter((file) => file.endsWith(".db"));
  copyFileSync(path(`backups/${saved}`), path("snapshot.db"));
});

afterAll(async () => {
  await Promise.all(servers.map((server) => server.kill()));
  removeFolder(temporary);
});

async function outputOf(args: readonly string[], { codes = [0], until }: Row): Promise<string> {
  if (until === undefined) {
    const { code, stdout, stderr } = await runAsync(program("quorate"), args, environment, temporary);
    expect(codes, JSON.stringify(stdout + stderr)).toContain(code);
    return `${stdout}\n${stderr}`;
  }
  const child = spawn(program("quorate"), args, { env: { PATH: process.env["PATH"], ...environment } });
  const closed = once(child, "close");
  onTestFinished(() => void child.kill());
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", (text) => (output += text));
  await eventually("the command has started", () => child.exitCode !== null || until.test(output));
  child.kill();
  await closed;
  expect(output).toMatch(until);
  return output;
}

test("every command has a row", () => {
  const commands = runnablePaths([quorate.root]).map((command) => pathName(command.slice(1)));
  expect(Object.keys(table).sort()).toEqual(commands.sort());
});

test.each(
  Object.entries(table).flatMap(([command, rows]) =>
    rows.flatMap((row) => both.map((format) => ({ command, format, row }))),
  ),
)("$command escapes names in the format $format", async ({ command, format, row }) => {
  const output = await outputOf([...command.split(" "), ...row.args(), `--write-out=${format}`], row);
  expect(output.split("\n").filter((line) => raw.test(line))).toEqual([]);
  if (row.nameless?.includes(format) !== true) expect(output).toMatch(escaped);
});

test("the start command that recover prints has the member's exact name", () => {
  const args = ["recover", `--from=${path("stopped")}`, `--to=${newPath()}`];
  const [, id] = /cluster ([\da-f]+)/.exec(runSync(program("quorate"), args).stdout) ?? [];
  const { stdout } = runSync(program("quorate"), [...args, `--yes=${id}`]);
  expect(stdout).not.toMatch(raw);
  const [command] = /^ {2}etcd .*/m.exec(stdout) ?? [];
  expect(runSync("bash", ["-c", `etcd() { printf %s "$1"; }\n${command}`]).stdout).toBe(`--name=${name}-0`);
});

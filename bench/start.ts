/**
 * npm run bench:start: the CPU time of three starts, beside upstream etcd and an empty Node.js program. Linux only. The
 * contenders alternate, so that they see the same noise.
 *
 * Each folder contains `etcd` and `etcdctl`: launchers, single executables, or upstream's programs.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { CertificateAuthority } from "../test/support/certificates.ts";
import { freePorts, memberFlags, runSync, ServerProcess } from "../test/support/process.ts";
import { clientFlags, mutualTlsFlags } from "../test/support/tls-member.ts";
import { requireFile } from "./contenders.ts";
import { print } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";

/** Unmeasured rounds, which create the data directories and fill the compile caches. */
const warmUpRounds = 3;
const tickMs = 10;

function createSetup(scratch: string) {
  /** Nothing else is inherited: `NODE_EXTRA_CA_CERTS`, for one, slows down every start of Node.js. */
  const env = { ETCD_VERIFY: "", HOME: scratch };
  const authority = new CertificateAuthority(scratch);
  const pair = authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  return { scratch, env, authority, pair };
}

type Setup = ReturnType<typeof createSetup>;

/** `cutime` plus `cstime` in proc_pid_stat(5). The kernel rounds only the totals, so the error shrinks with the rounds. */
function childrenCpuMs(): number {
  const stat = readFileSync("/proc/self/stat", "latin1");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[16 - 3]) + Number(fields[17 - 3])) * tickMs;
}

function run({ env }: Setup, command: string, args: readonly string[]): void {
  const { code, stderr } = runSync(command, args, { env });
  if (code !== 0) throw new Error(`${command} failed: ${stderr}`);
}

/** @returns a function that starts a single member with mutual TLS, always on the same data directory. */
async function memberOf(
  { scratch, env, authority, pair }: Setup,
  folder: string,
): Promise<() => Promise<ServerProcess>> {
  const [port, peerPort] = await freePorts(2);
  const [clientUrl, peerUrl] = [port, peerPort].map((each) => `https://127.0.0.1:${each}`);
  const member = {
    name: "m",
    dataDir: join(scratch, String(port)),
    clientUrl,
    peerUrl,
    initialCluster: `m=${peerUrl}`,
  };
  const flags = [...memberFlags(member), ...mutualTlsFlags(pair, authority)];
  return async () => {
    const server = ServerProcess.spawn({ command: resolve(folder, "etcd"), flags, env, port, peerUrl });
    if (!(await server.waitUntilReady())) throw new Error(server.lines.join("\n"));
    return server;
  };
}

interface Contender {
  readonly name: string;
  readonly starts: readonly (() => void | Promise<void>)[];
}

async function contenderOf(setup: Setup, folder: string, probed: ServerProcess): Promise<Contender> {
  const etcdctl = resolve(folder, "etcdctl");
  const health = [
    "endpoint",
    "health",
    `--endpoints=https://127.0.0.1:${probed.port}`,
    ...clientFlags(setup.authority, setup.pair),
  ];
  const start = await memberOf(setup, folder);
  return {
    name: folder,
    starts: [
      () => run(setup, etcdctl, ["version"]),
      () => run(setup, etcdctl, health),
      async () => (await start()).kill(),
    ],
  };
}

async function measure(contenders: readonly Contender[], rounds: number): Promise<string[][]> {
  const totals = contenders.map(({ starts }) => starts.map(() => 0));
  for (let round = -warmUpRounds; round < rounds; round++) {
    for (const [row, { starts }] of contenders.entries()) {
      for (const [column, start] of starts.entries()) {
        const before = childrenCpuMs();
        await start();
        if (round >= 0) totals[row][column] += childrenCpuMs() - before;
      }
    }
  }
  return contenders.map(({ name }, row) => [
    name,
    ...[0, 1, 2].map((column) => meanOf(totals[row].at(column), rounds)),
  ]);
}

function meanOf(totalMs: number | undefined, rounds: number): string {
  return totalMs === undefined ? "" : (totalMs / rounds).toFixed(0);
}

export async function start(options: OptionsOf<"start">): Promise<void> {
  const folders = (options.bin.length > 0 ? options.bin : [relative(".", join(options.root, "bin"))]).concat(
    options.go ?? [],
  );
  for (const folder of folders) requireFile(join(folder, "etcd"));
  const setup = createSetup(options.work);
  const probed = await (await memberOf(setup, folders[0]))();
  try {
    const empty = join(options.work, "empty.cjs");
    writeFileSync(empty, "");
    const contenders: Contender[] = [
      { name: `Node.js ${process.version}`, starts: [() => run(setup, process.execPath, [empty])] },
    ];
    for (const folder of folders) contenders.push(await contenderOf(setup, folder, probed));
    print([
      ["mean CPU time, ms", "version", "endpoint health", "member until ready"],
      ...(await measure(contenders, options.rounds)),
    ]);
  } finally {
    await probed.kill();
  }
}

/**
 * npm run bench:size: each operation that depends on the size of the database, on one member with mutual TLS. Each server restores
 * its own copy of one generated file, and they run one after the other. Files are evicted from the kernel's page cache before a start.
 *
 * `--folder` keeps the server logs, and the generated file for later runs. Needs Linux, and 3.3 times the file's size on disk.
 * To see what grows faster than the data, compare two sizes.
 */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../src/client/methods.ts";
import { connect } from "../connect.ts";
import { callOptions, compact, currentRevision, defragment } from "../database.ts";
import { RawClient } from "../raw-client.ts";
import { format, mebibytes, print } from "../report.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate, type TlsFiles } from "../servers.ts";
import { fill } from "./fill.ts";
import { evict, Member } from "./member.ts";
import { Objects } from "./objects.ts";
import * as operations from "./operations.ts";
import { measurePhases, type Phases } from "./phases.ts";
import { type Programs, programsOf, Tool } from "./programs.ts";

const idleMs = 5_000;
const updatesMax = 20_000;

interface Setup {
  readonly objects: Objects;
  readonly database: string;
  readonly tls: TlsFiles;
  readonly programs: Programs;
}

async function measureTools({ database, programs }: Setup, phases: Phases, member: Member): Promise<void> {
  const tool = new Tool();
  const measure = (name: string, args: string[]) =>
    phases.measure(name, [tool], undefined, () => tool.run(programs.etcdutl, args));
  await measure("snapshot status", ["snapshot", "status", database]);
  await measure("etcdutl hashkv", ["hashkv", database]);
  await measure("restore", [...member.restoreArguments(database, [member]), "--skip-hash-check"]);
}

async function measureMember({ objects, tls }: Setup, phases: Phases, leader: Member, joiner: Member): Promise<void> {
  leader.evict();
  await phases.measure("first start", [leader], undefined, () => leader.start());

  const [client, prober, joinerClient] = [leader, leader, joiner].map(({ port }) => connect(port, { tls }));
  const raw = await RawClient.connect(leader.port, tls);
  const measure = (name: string, operation: () => Promise<unknown>) =>
    phases.measure(name, [leader], prober, operation);
  await measure("count", () => operations.checkCount(client, objects));
  await measure("list", async () => operations.list(raw, objects, await currentRevision(client)));
  if (objects.lease(0) !== 0n) await measure("lease list", () => client.call(methods.leaseList, {}, callOptions));
  const updates = Math.min(Math.round(objects.rows / 16), updatesMax);
  await measure(`${updates} updates`, () => operations.update(raw, objects, 0, updates));
  await measure("HashKV", () => client.call(methods.hashKv, {}, callOptions));
  await measure("snapshot", () => operations.receiveSnapshot(client));
  await measure("compaction", () => compact(client));
  await measure("updates into free pages", () =>
    operations.update(raw, objects, updates, updates + Math.ceil(updates / 8)),
  );
  await measure("second compaction", () => compact(client));
  await measure("defragmentation", () => defragment(client));
  await phases.measure("new member", [leader, joiner], prober, async () => {
    await operations.underLoad(raw, objects, () => operations.join(client, leader, joiner, joinerClient));
    await operations.checkCount(joinerClient, objects);
  });
  await phases.measure("idle", [leader, joiner], prober, () => sleep(idleMs));
  for (const each of [raw, client, prober, joinerClient]) each.close();

  await joiner.stop();
  joiner.removeData();
  await leader.stop();
  leader.evict();
  await phases.measure("restart", [leader], undefined, () => leader.start());
}

export async function size(options: OptionsOf<"size">): Promise<void> {
  const { shape, gibibytes, count, folder = options.work } = options;
  const contenders = programsOf(options);
  const objects = count === undefined ? Objects.ofSize(shape, gibibytes * 2 ** 30) : new Objects(shape, count);
  const tls = makeCertificate(options.work);
  const database = join(folder, `${shape}-${objects.rows}.db`);
  if (!existsSync(database)) await fill(database, objects);
  const fileBytes = statSync(database).size;
  const cpuSeconds: ReadonlyMap<string, number>[] = [];
  for (const programs of contenders) {
    console.log(`${programs.name}: ${objects.count} keys and ${objects.rows} revisions in ${mebibytes(fileBytes)} MiB`);
    const contender = { name: programs.name, command: programs.etcd, args: [], quotaBytes: 2 * fileBytes + 2 ** 31 };
    const memberOptions = { contender, folder: join(folder, programs.name), tls };
    const leader = await Member.create("leader", memberOptions);
    const joiner = await Member.create("joiner", memberOptions);
    const setup = { objects, database, tls, programs };
    await measurePhases([joiner, leader], async (phases) => {
      cpuSeconds.push(phases.cpuSeconds);
      evict(database);
      await measureTools(setup, phases, leader);
      await measureMember(setup, phases, leader, joiner);
    });
  }
  if (cpuSeconds.length < 2) return;
  const [ours, theirs] = cpuSeconds;
  print([
    ["CPU time", "quorate / etcd"],
    ...[...ours].map(([name, seconds]) => [name, format(seconds / (theirs.get(name) ?? NaN))]),
  ]);
}

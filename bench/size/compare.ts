/**
 * npm run bench:size: restart, list, compaction, defragmentation and a new member, on a large database of Kubernetes-sized
 * objects and with mutual TLS. Each server restores its own copy of one generated file, and they run one after the other.
 * A member's files are evicted from the kernel's page cache before it starts.
 *
 * `--go` and `--quorate` are directories with `etcd` and `etcdutl`. `--folder` keeps the server logs, and the generated file
 * for later runs. Needs Linux, and 3.3 times the size on disk. To see what grows faster than the data, compare two sizes.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../connect.ts";
import { requireFile } from "../contenders.ts";
import { compact, currentRevision, defragment } from "../database.ts";
import { RawClient } from "../raw-client.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate, type TlsFiles } from "../servers.ts";
import { UsageError } from "../usage-error.ts";
import { fill } from "./fill.ts";
import { evict, Member } from "./member.ts";
import { Objects } from "./objects.ts";
import * as operations from "./operations.ts";
import { measurePhases, type Phases } from "./phases.ts";

const objectsPerGibibyte = 256_000;
const idleMs = 10_000;

interface Setup {
  readonly objects: Objects;
  readonly database: string;
  readonly tls: TlsFiles;
}

async function measureAll(
  { objects, database, tls }: Setup,
  phases: Phases,
  leader: Member,
  joiner: Member,
): Promise<void> {
  await leader.restore(database);
  evict(database);
  leader.evict();
  await phases.measure("first start", [leader], undefined, () => leader.start());

  const [client, prober, joinerClient] = [leader, leader, joiner].map(({ port }) => connect(port, { tls }));
  const raw = await RawClient.connect(leader.port, tls);
  const measure = (name: string, operation: () => Promise<unknown>) =>
    phases.measure(name, [leader], prober, operation);
  const logSize = (): void => console.error(`  database: ${(leader.databaseBytes / 2 ** 30).toFixed(2)} GiB`);
  logSize();
  await operations.checkCount(client, objects);
  await measure("idle", () => sleep(idleMs));
  await measure("list", async () => operations.list(raw, objects, await currentRevision(client)));
  const updates = Math.round(objects.count / 8);
  await measure(`${updates} updates`, () => operations.update(raw, objects, 0, updates));
  await measure("compaction", () => compact(client));
  const more = Math.round(updates / 8);
  await measure(`${more} updates into free pages`, () => operations.update(raw, objects, updates, updates + more));
  logSize();
  await measure("defragmentation", () => defragment(client));
  logSize();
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
  const { gibibytes, folder = options.work, quorate = join(options.root, "bin"), go } = options;
  const quotaBytes = Math.ceil(Math.max(2, 2 * gibibytes)) * 2 ** 30;
  const contenders = (["quorate", "etcd"] as const).flatMap((name) => {
    const programs = name === "etcd" ? go : quorate;
    if (programs === undefined || (options.contender ?? name) !== name) return [];
    return { name, command: requireFile(join(programs, "etcd")), args: [], quotaBytes };
  });
  if (contenders.length === 0) throw new UsageError("--contender etcd needs --go");
  const objects = new Objects(gibibytes * objectsPerGibibyte);
  const tls = makeCertificate(options.work);
  const database = join(folder, `${objects.count}-objects.db`);
  if (!existsSync(database)) await fill(database, objects);
  for (const contender of contenders) {
    console.log(`${contender.name}: ${objects.count} objects`);
    const memberOptions = { contender, folder: join(folder, contender.name), tls };
    const leader = await Member.create("leader", memberOptions);
    const joiner = await Member.create("joiner", memberOptions);
    await measurePhases([joiner, leader], (phases) => measureAll({ objects, database, tls }, phases, leader, joiner));
  }
}

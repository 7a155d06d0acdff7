/**
 * npm run bench:size: restart, list, compaction, defragmentation and a new member, on a large database of Kubernetes-sized
 * objects and with mutual TLS. Each server restores its own copy of one generated file, and they run one after the other.
 * A member's files are evicted from the kernel's page cache before it starts.
 *
 *     npm run bench:size -- [--gibibytes 16] [--contender quorate|etcd] [--go DIR] [--quorate DIR] [--folder DIR]
 *
 * `--go` and `--quorate` are directories with `etcd` and `etcdutl`. `--folder` keeps the server logs, and the generated file
 * for later runs. Needs Linux, and 3.3 times the size on disk. To see what grows faster than the data, compare two sizes.
 */
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "../connect.ts";
import { contenderName } from "../contender-name.ts";
import { RawClient } from "../raw-client.ts";
import { makeCertificate } from "../servers.ts";
import { fill } from "./fill.ts";
import { evict, Member } from "./member.ts";
import { Objects } from "./objects.ts";
import * as operations from "./operations.ts";
import { Phases } from "./phases.ts";

const { values: options } = parseArgs({
  options: {
    gibibytes: { type: "string", default: "16" },
    contender: { type: "string" },
    go: { type: "string" },
    quorate: { type: "string", default: join(process.cwd(), "bin") },
    folder: { type: "string" },
  },
});

const objectsPerGibibyte = 256_000;
const idleMs = 10_000;
const gibibytes = Number(options.gibibytes);
if (!(gibibytes > 0)) throw new Error("--gibibytes must be a positive number");
const contenders = Object.entries({ quorate: options.quorate, etcd: options.go }).flatMap(([name, programs]) =>
  programs !== undefined && (contenderName(options.contender) ?? name) === name ? [{ name, programs }] : [],
);
if (contenders.length === 0) throw new Error("--contender must be quorate, or etcd with --go");

const objects = new Objects(gibibytes * objectsPerGibibyte);
const folder = options.folder ?? mkdtempSync(join(tmpdir(), "quorate-size-"));
mkdirSync(folder, { recursive: true });
if (options.folder === undefined) process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(1));
const tls = makeCertificate(folder);
const database = join(folder, `${objects.count}-objects.db`);

async function measureAll(phases: Phases, leader: Member, joiner: Member): Promise<void> {
  leader.restore(database);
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
  await measure("list", async () => operations.list(raw, objects, await operations.currentRevision(client)));
  const updates = Math.round(objects.count / 8);
  await measure(`${updates} updates`, () => operations.update(raw, objects, 0, updates));
  await measure("compaction", () => operations.compact(client));
  const more = Math.round(updates / 8);
  await measure(`${more} updates into free pages`, () => operations.update(raw, objects, updates, updates + more));
  logSize();
  await measure("defragmentation", () => operations.defragment(client));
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

if (!existsSync(database)) await fill(database, objects);
let hasFailed = false;
for (const { name, programs } of contenders) {
  console.log(`${name}: ${objects.count} objects`);
  const quotaBytes = Math.ceil(Math.max(2, 2 * gibibytes)) * 2 ** 30;
  const memberOptions = { programs, folder: join(folder, name), tls, quotaBytes };
  const leader = await Member.create("leader", memberOptions);
  const joiner = await Member.create("joiner", memberOptions);
  const phases = new Phases();
  try {
    await measureAll(phases, leader, joiner);
  } finally {
    phases.print();
    for (const member of [joiner, leader]) {
      await member.stop();
      member.removeData();
    }
  }
  hasFailed ||= phases.hasFailed;
}
process.exit(hasFailed ? 1 : 0);

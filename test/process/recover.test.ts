/** `quorate recover` used interactively and from a script, and its effect on clients that keep running. */
import { cpSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { Watches } from "../../src/client/tools/watches.ts";
import { connect, get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import {
  type RunResult,
  freePorts,
  defaultTimeoutMs,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

let folder: string;
let dataDir: string;
let server: ServerProcess;
let clusterId: string;

const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** A list followed by a watch, like an API server's cache. Records every key whose revision goes backwards. */
class Cache {
  readonly versions = new Map<string, bigint>();
  readonly regressions: string[] = [];
  lists = 0;
  readonly #client: Client;
  readonly #watches: Watches;

  constructor(endpoint: string) {
    this.#client = connect(endpoint);
    this.#watches = new Watches(this.#client);
  }

  async list(): Promise<void> {
    const { kvs, header } = await eventually("the list succeeds", () =>
      this.#client.call(methods.range, everything, { timeoutMs: defaultTimeoutMs }),
    );
    this.lists++;
    for (const { key, modRevision } of kvs) this.#record(key, modRevision);
    this.#watches.watch(
      { ...everything, startRevision: (header?.revision ?? 0n) + 1n },
      {
        response: ({ events }) => {
          for (const { kv } of events) if (kv !== undefined) this.#record(kv.key, kv.modRevision);
        },
        closed: (error) => {
          if (error?.message.includes("compacted") === true) void this.list();
        },
      },
    );
  }

  close(): void {
    this.#watches.close();
    this.#client.close();
  }

  #record(key: Uint8Array, version: bigint): void {
    const name = Buffer.from(key).toString();
    if (version < (this.versions.get(name) ?? 0n)) this.regressions.push(name);
    this.versions.set(name, version);
  }
}

beforeEach(async () => {
  folder = temporaryFolder();
  dataDir = join(folder, "data");
  const [client, peer] = await freePorts(2);
  server = await ServerProcess.start({ dataDir, ports: { client, peer } });
});

afterEach(async () => {
  await server.kill();
  removeFolder(folder);
});

async function write(count: number): Promise<void> {
  await withClient(server.endpoint, async (client) => {
    for (let number = 0; number < count; number++) await put(client, "object", `version ${number}`);
    const { header } = await client.call(methods.memberList, {}, { timeoutMs: defaultTimeoutMs });
    clusterId = header!.clusterId.toString(16);
  });
}

function recover(args: readonly string[], input = ""): RunResult {
  return runSync(program("quorate"), ["recover", ...args], { input });
}

test("clients that keep running see no revision go backwards, and relist automatically", async () => {
  const cache = new Cache(server.endpoint);
  try {
    await cache.list();
    await write(5);
    await eventually("the cache is up to date", () => cache.versions.get("object") === 6n);
    await server.kill();

    const interactive = recover(["--from", dataDir], `${clusterId}\n`);
    expect(interactive.code, interactive.stderr).toBe(0);
    expect(interactive.stdout).toContain(`type the id of the cluster that will be abandoned (${clusterId}): `);
    const start = /^ {2}etcd (.*)$/m.exec(interactive.stdout)?.[1].split(" ") ?? [];
    const { port, peerUrl } = server;
    server = ServerProcess.spawn({ command: program("etcd"), flags: start, env: {}, port, peerUrl });
    expect(await server.waitUntilReady()).toBe(true);

    await eventually("the cache has listed again", () => cache.lists === 2);
    await write(1);
    await eventually("the watch continues", () => (cache.versions.get("object") ?? 0n) > 1_000_000_000n);
    expect(cache.regressions).toEqual([]);
  } finally {
    cache.close();
  }
});

test("nothing is changed without the cluster ID, for a directory in use, or for an unreachable source", async () => {
  await write(1);
  expect(recover(["--from", dataDir]).stderr).toContain(`${dataDir} is in use: stop the member`);
  // A graceful shutdown commits the database, so that a copy without the WAL is as good as the original.
  await server.stop();
  const before = readdirSync(dataDir);
  const dryRun = recover(["--from", dataDir]);
  expect([dryRun.code, dryRun.stdout]).toEqual([0, expect.stringContaining("Nothing was changed.\n")]);
  const wrong = recover(["--from", dataDir, "--yes", "cafe"]);
  expect([wrong.code, wrong.stderr]).toEqual([1, expect.stringContaining("cafe is not the id of this cluster")]);
  const unreachable = recover(["--from", "node1:/var/lib/etcd", "--ssh", "no-such-ssh"]);
  expect([unreachable.code, unreachable.stderr]).toEqual([
    1,
    expect.stringContaining("quorate recover --from /var/lib/etcd --describe"),
  ]);
  const descriptor = recover(["--from", dataDir, "--describe"]).stdout.trim();
  const remote = recover(["--from", descriptor, "-w", "json"]);
  expect([remote.code, JSON.parse(remote.stdout)]).toMatchObject([1, { clusterId, disks: [{ lostEntries: 0 }] }]);
  // With an equally good local source, the new directory is sent to the host that the descriptor names.
  const localCopy = join(folder, "away");
  cpSync(dataDir, localCopy, { recursive: true });
  rmSync(join(localCopy, "member", "wal"), { recursive: true });
  const report = JSON.parse(recover(["--from", descriptor, "--from", localCopy, "-w", "json"]).stdout) as object;
  expect(report).toMatchObject({ newMembers: [{ copy: expect.stringMatching(`recover send \\S+ \\S+:${dataDir}$`) }] });
  expect(readdirSync(dataDir)).toEqual(before);

  const recovered = recover(["--from", dataDir, "--yes", clusterId, "--to", join(folder, "new"), "-w", "json"]);
  const { newMembers } = JSON.parse(recovered.stdout) as { newMembers: { dataDir: string }[] };
  expect(newMembers).toMatchObject([{ dataDir: join(folder, "new", "default") }]);
  expect(readdirSync(dataDir)).toEqual(before);
  server = await ServerProcess.start({ dataDir: newMembers[0].dataDir });
  expect(await withClient(server.endpoint, (client) => get(client, "object"))).toBe("version 0");
});

test("an encrypted backup is used when its identity is given, and no decrypted copy remains", async () => {
  const identity = await generateIdentity();
  const identityFile = join(folder, "identity");
  writeFileSync(identityFile, `# created for a test\n${identity}\n`);
  await write(3);
  const backups = join(folder, "backups");
  const save = ["backup", "save", "--dir", backups, "--endpoints", server.endpoint];
  const recipient = await identityToRecipient(identity);
  const saved = runSync(program("quorate"), [...save, "--recipient", recipient]);
  expect(saved.code, saved.stderr).toBe(0);
  await server.kill();
  const written = new Date("2020-02-02T00:00:00Z");
  for (const name of readdirSync(backups)) utimesSync(join(backups, name), written, written);
  const withoutIdentity = recover(["--from", backups]);
  expect([withoutIdentity.code, withoutIdentity.stderr]).toEqual([
    1,
    expect.stringContaining(".db.age is encrypted: give --identity-file"),
  ]);
  writeFileSync(join(folder, "other"), `${await generateIdentity()}\n`);
  const wrong = recover(["--from", backups, "--identity-file", join(folder, "other")]);
  expect([wrong.code, wrong.stderr]).toEqual([1, expect.stringContaining(".db.age cannot be decrypted: ")]);

  const args = ["--from", backups, "--identity-file", identityFile, "--to", join(folder, "new"), "--yes", clusterId];
  const recovered = recover(args);
  expect(recovered.code, recovered.stderr).toBe(0);
  expect(recovered.stdout).toMatch(/^1\. .*\.db\.age\n {3}a backup; .* last written \d{5,}h/m);
  expect(readdirSync(join(folder, "new"))).toEqual(["default"]);
  const origin = readFileSync(join(folder, "new", "default", "member", "restored-from.json"), "utf8");
  expect(JSON.parse(origin)).toMatchObject({ clusterId });
  server = await ServerProcess.start({ dataDir: join(folder, "new", "default") });
  expect(await withClient(server.endpoint, (client) => get(client, "object"))).toBe("version 2");
});

/** A member with mutual TLS under a limit of 256 MiB that the kernel enforces, on a larger database that upstream wrote. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { ServerProcess } from "../support/process.ts";
import { limitMs, run, until } from "./commands.ts";
import { Guest } from "./guest.ts";
import { clientTls, guestAddress } from "./layout.ts";
import {
  createBackupFolder,
  installArchive,
  installUnit,
  metric,
  metricsVariable,
  unitState,
  waitForBackupOf,
} from "./service.ts";

const guest = new Guest("memory-limit");
const upstream = requireUpstreamEtcd("3.6");
const endpoint = `https://${guestAddress}:2379`;
const [liveKeys, deadValueBytes, writers, readers] = [3_500, 100_000, 60, 200];
const largeValue = randomBytes(1_000_000);

const variables = [
  metricsVariable,
  "ETCD_DATA_DIR=/var/lib/etcd/data",
  `ETCD_LISTEN_CLIENT_URLS=${endpoint}`,
  `ETCD_ADVERTISE_CLIENT_URLS=${endpoint}`,
  "ETCD_CERT_FILE=/etc/kubernetes/pki/etcd/server.crt",
  "ETCD_KEY_FILE=/etc/kubernetes/pki/etcd/server.key",
  "ETCD_TRUSTED_CA_FILE=/etc/kubernetes/pki/etcd/ca.crt",
  "ETCD_CLIENT_CERT_AUTH=true",
];

beforeAll(async () => {
  await guest.start(await writeVolume());
  await installArchive(guest);
  await guest.run(`
    mount /dev/vda /var/lib/etcd
    chown -R etcd: /var/lib/etcd /etc/kubernetes
    ${installUnit}
    systemctl set-property etcd MemoryMax=256M`);
  await restartWith(variables);
});
afterAll(() => guest.stop());

/** Each leaf gets a small live value and a large dead one, which is the hardest layout to compact. */
async function writeVolume(): Promise<string> {
  const [dataDir, volume] = [join(guest.folder, "upstream"), join(guest.folder, "restored")];
  const server = await ServerProcess.start({
    command: upstream.etcd,
    dataDir,
    args: ["--unsafe-no-fsync"],
    env: { ETCD_VERIFY: "" },
  });
  await withClient(server.endpoint, async (client) => {
    for (let number = 0; number < liveKeys; number++) {
      await put(client, `live/${number}`, "value");
      await put(client, "dead", largeValue.subarray(0, deadValueBytes));
    }
  });
  await server.stop();
  const flags = ["--skip-hash-check", `--data-dir=${join(volume, "data")}`];
  await run(upstream.etcdutl, ["snapshot", "restore", join(dataDir, "member/snap/db"), ...flags]);
  return volume;
}

async function restartWith(lines: readonly string[]): Promise<void> {
  await guest.write("/etc/default/etcd", lines.join("\n"));
  await guest.run("systemctl restart etcd");
}

function etcdctl(...args: string[]): Promise<string> {
  const { caFile, certFile, keyFile } = clientTls;
  const timeouts = ["dial", "command", "keepalive"].map((kind) => `--${kind}-timeout=${limitMs}ms`);
  const flags = [`--endpoints=${endpoint}`, `--cacert=${caFile}`, `--cert=${certFile}`, `--key=${keyFile}`];
  return run(upstream.etcdctl, [...flags, ...timeouts, "--keepalive-time=1h", ...args]);
}

/** Opens the connections one by one, and then calls on all at once. The clients have no keepalive and no deadline. */
async function burst<T>(count: number, call: (client: Client, key: Uint8Array) => Promise<T>): Promise<T[]> {
  const options = {
    ...createNodePlatform({ log: createStderrLogger("fatal") }),
    endpoints: [endpoint],
    security: { ...clientTls, verifiesServer: true },
    dialTimeoutMs: limitMs,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
  };
  const clients = Array.from({ length: count }, () => new Client(options));
  try {
    for (const client of clients) await client.call(methods.status, {});
    return await Promise.all(clients.map((client, number) => call(client, bytes(`large/${number % writers}`))));
  } finally {
    for (const client of clients) client.close();
  }
}

/** @returns the last revision. */
async function putBurst(count: number): Promise<number> {
  const responses = await burst(count, (client, key) => client.call(methods.put, { key, value: largeValue }));
  return Math.max(...responses.map(({ header }) => Number(header?.revision)));
}

describe("without an OOM kill", () => {
  afterEach(async () => {
    expect(await guest.oomKills()).toBe(0);
    expect(await unitState(guest)).toMatchObject({ ActiveState: "active", NRestarts: "0" });
    expect(await metric("quorate_client_evictions_total")).toBe(0);
  });

  test("a compaction and a defragmentation free the dead values", async () => {
    expect(await metric("quorate_memory_limit_bytes")).toBe(256 << 20);
    expect(await metric("etcd_mvcc_db_total_size_in_bytes")).toBeGreaterThan(liveKeys * deadValueBytes);
    await etcdctl("compact", "--physical", `${2 * liveKeys + 1}`);
    await etcdctl("defrag");
    expect(await metric("etcd_mvcc_db_total_size_in_bytes")).toBeLessThan(10 * largeValue.length);
    expect(await metric("etcd_debugging_mvcc_keys_total")).toBe(liveKeys + 1);
  });

  test("bursts of 1 MB puts and gets succeed", async () => {
    await putBurst(writers);
    const responses = await burst(readers, (client, key) => client.call(methods.range, { key }));
    expect(responses.filter(({ kvs }) => largeValue.equals(kvs[0].value)).length).toBe(readers);
  });

  test("a continuous backup completes a base if a burst starts while its child process runs", async () => {
    await guest.run(createBackupFolder);
    await restartWith([...variables, "ETCD_QUORATE_BACKUP_URL=/var/backups/etcd"]);
    await guest.run("until pgrep --uid etcd --full quorate.*verify; do sleep 0.2; done");
    await waitForBackupOf(await putBurst(writers / 2));
    expect(await metric("quorate_backup_failures_total")).toBe(0);
  });
});

test("the kernel kills another process of the unit that exceeds the limit, and the member continues", async () => {
  const before = await unitState(guest);
  const script =
    "echo $$ >/sys/fs/cgroup/system.slice/etcd.service/cgroup.procs; exec dd if=/dev/zero of=/tmp/zeros bs=300M count=1";
  await expect(guest.run(script)).rejects.toThrow("Command failed");
  expect(await guest.oomKills()).toBe(1);
  await until("systemd has noticed", () => guest.run("journalctl -u etcd --grep 'OOM killer'"));
  await putBurst(1);
  expect(await unitState(guest)).toMatchObject({ ActiveState: "active", MainPID: before["MainPID"] });
});

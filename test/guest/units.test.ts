/** quorate under real systemd: in Debian's unit, the shipped unit and a hardened one. The tests of a unit build on each other. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { root } from "../support/process.ts";
import { until } from "./commands.ts";
import { etcdctl, Guest } from "./guest.ts";
import {
  createBackupFolder,
  installArchive,
  installUnit,
  metric,
  metricsVariable,
  unitState,
  waitForBackupOf,
} from "./service.ts";

const guest = new Guest("units");
const [unitPath, dropInPath] = ["/etc/systemd/system/etcd.service", "/etc/systemd/system/etcd.service.d/override.conf"];

beforeAll(async () => {
  await guest.start();
  await installArchive(guest);
});
afterAll(() => guest.stop());

/** The first code block under a heading of the manual. */
function documented(heading: string): string {
  const [, section] = readFileSync(join(root, "docs/operations/deployment.md"), "utf8").split(`### ${heading}\n`);
  return section.split(/^```.*\n/m)[1];
}

const restart = () => guest.run("systemctl daemon-reload; systemctl restart etcd");
const keys = async () => (await guest.run(`${etcdctl} get '' --prefix --keys-only`)).split(/\n+/);

async function put(key: string): Promise<number> {
  const response = JSON.parse(await guest.run(`${etcdctl} put ${key} value -w json`)) as {
    header: { revision: number };
  };
  return response.header.revision;
}

async function expectCleanStop(): Promise<void> {
  await guest.run("systemctl stop etcd");
  expect(await unitState(guest)).toMatchObject({ ActiveState: "inactive", Result: "success", ExecMainStatus: "0" });
}

/** The member holds flock(2) on its directory and its database, and notifies systemd without a helper or a warning. */
async function expectOwnSystemCalls(dataDir: string): Promise<void> {
  for (const path of [dataDir, `${dataDir}/member/snap/db`]) {
    expect(await guest.run(`flock --nonblock --conflict-exit-code 75 ${path} true || echo $?`)).toBe("75");
  }
  expect(await guest.run("systemctl show etcd --value -p NotifyAccess")).toBe("main");
  expect(await unitState(guest)).toMatchObject({ StatusText: "Ready to serve client requests" });
  expect(await guest.run("journalctl -u etcd -o cat")).not.toContain("ExperimentalWarning");
}

async function removeUnit(): Promise<void> {
  await guest.run(`systemctl disable --now etcd; rm -rf ${unitPath}{,.d} /var/lib/etcd; systemctl daemon-reload`);
}

describe("Debian's unit", () => {
  beforeAll(async () => {
    await guest.write("/etc/default/etcd", `${metricsVariable}\nDAEMON_ARGS="--quota-backend-bytes=123456789"`);
    await restart();
    await put("debian");
  });
  afterAll(removeUnit);

  test("the shipped unit refuses to replace it with an empty store", async () => {
    await guest.run(installUnit);
    // The job of a unit that restarts automatically may not end.
    await guest.run("systemctl restart --no-block etcd");
    await until("the unit names the data", () =>
      guest.run("journalctl -u etcd --grep '^/var/lib/etcd/default has data'"),
    );
    expect(await guest.run(`systemctl stop etcd; rm ${unitPath}; ls /var/lib/etcd`)).toBe("default");
  });

  test("the documented drop-in keeps the data and the flags", async () => {
    await guest.write(dropInPath, documented("Keep an existing unit"));
    await restart();
    await put("quorate");
    expect(await keys()).toEqual(["debian", "quorate"]);
    expect(await metric("quorate_client_held_bytes")).toBeDefined();
    expect(await metric("etcd_server_quota_backend_bytes")).toBe(123_456_789);
  });

  test("after a downgrade, Debian's etcd serves what quorate wrote", async () => {
    await until("the cluster version is 3.6", () => guest.run(`${etcdctl} downgrade validate 3.5`));
    await guest.run(`${etcdctl} downgrade enable 3.5`);
    await until("the storage version is 3.5", async () =>
      (await guest.run(`${etcdctl} endpoint status -w json`)).includes('"storageVersion":"3.5.0"'),
    );
    await expectCleanStop();
    await guest.run(`rm ${dropInPath}`);
    await restart();
    expect(await keys()).toEqual(["debian", "quorate"]);
    expect(await metric("quorate_client_held_bytes")).toBeUndefined();
  });
});

describe("the shipped unit", () => {
  afterAll(removeUnit);

  test("starts a member with its name and priority", async () => {
    await guest.write("/etc/default/etcd", `${metricsVariable}\n${documented("The supplied unit")}`);
    await guest.run(`${installUnit}; ${createBackupFolder}; systemctl enable --now etcd`);
    const { MainPID, StatusText } = await unitState(guest);
    expect(StatusText).toContain("Ready");
    expect((await guest.run("ps -o pid=,ni=,user= -C etcd")).split(/\s+/)).toEqual([MainPID, "-10", "etcd"]);
    await expectOwnSystemCalls("/var/lib/etcd");
  });

  test("the member writes its audit log and its backup", async () => {
    await waitForBackupOf(await put("first"));
    expect(await guest.run("grep first /var/log/etcd/audit.log")).toContain("Put");
  });

  test("restarts a killed member", async () => {
    await put("second");
    await guest.run(`kill -9 ${(await unitState(guest))["MainPID"]}`);
    await until("the member has restarted", async () =>
      expect(await unitState(guest)).toMatchObject({ ActiveState: "active", NRestarts: "1" }),
    );
    expect(await keys()).toEqual(["first", "second"]);
  });

  test("starts on a directory that root has restored", async () => {
    await waitForBackupOf(await put("third"));
    await expectCleanStop();
    await guest.run("rm -r /var/lib/etcd/*; quorate restore --from /var/backups/etcd --data-dir /var/lib/etcd");
    await restart();
    expect(await keys()).toEqual(["first", "second", "third"]);
  });

  test("the start of the first of three members returns without a quorum", async () => {
    const cluster = "guest=http://localhost:2380,b=http://localhost:12380,c=http://localhost:22380";
    await guest.run("systemctl stop etcd; rm -r /var/lib/etcd");
    await guest.write("/etc/default/etcd", `${metricsVariable}\nETCD_INITIAL_CLUSTER=${cluster}`);
    await restart();
    expect(await unitState(guest)).toMatchObject({ ActiveState: "active" });
    expect(await metric("etcd_server_has_leader")).toBe(0);
  });
});

describe("a hardened unit that works with upstream", () => {
  const written = ["upstream"];

  beforeAll(async () => {
    await guest.write(unitPath, readFileSync(join(import.meta.dirname, "hardened.service"), "utf8"));
    await restart();
    await put("upstream");
  });

  test.each([
    { name: "archive", program: "/usr/local/bin/etcd", settings: [] },
    { name: "executable", program: "/share/single/etcd", settings: [] },
    {
      name: "jitless",
      program: "/usr/local/bin/etcd",
      settings: ["MemoryDenyWriteExecute=yes", "Environment=NODE_OPTIONS=--jitless"],
    },
  ])("$name: the member serves, sees the memory limit and takes a backup", async ({ name, program, settings }) => {
    const command = `${program} --quorate-backup-url=/var/lib/hardened/${name}`;
    const lines = ["[Service]", "ExecStart=", `ExecStart=${command}`, `Environment=${metricsVariable}`, ...settings];
    await guest.write(dropInPath, lines.join("\n"));
    await restart();
    written.push(name);
    await waitForBackupOf(await put(name));
    expect(await keys()).toEqual(written.toSorted());
    expect(await metric("quorate_memory_limit_bytes")).toBe(400 << 20);
    expect(await metric("quorate_backup_failures_total")).toBe(0);
    await expectOwnSystemCalls("/var/lib/hardened/data");
    await expectCleanStop();
  });
});

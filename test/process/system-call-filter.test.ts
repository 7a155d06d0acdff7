/** Members under the seccomp filters of hardened systemd units and of containers. Needs root, python3 and libseccomp. */
import { spawnSync } from "node:child_process";
import { chownSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { getPriority } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { listenForNotifications } from "../support/notify-listener.ts";
import { program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";

/** Arguments: the action, the denied calls, and the command. `NAME:BITS` denies a call whose third argument has these bits. */
const filterScript = `
import ctypes as c, os, struct, sys
lib = c.CDLL("libseccomp.so.2")
lib.seccomp_init.restype = c.c_void_p
rules = c.c_void_p(lib.seccomp_init(0x7FFF0000))
action = c.c_uint32({"kill": 0x80000000, "errno": 0x50001}[sys.argv[1]])
for name, *bits in (call.split(":") for call in sys.argv[2].split()):
    masked_equal = b"".join(struct.pack("IIQQ", 2, 7, int(each), int(each)) for each in bits)
    number = lib.seccomp_syscall_resolve_name(name.encode())
    assert lib.seccomp_rule_add_array(rules, action, number, len(bits), masked_equal) == 0
assert lib.seccomp_load(rules) == 0
os.execvp(sys.argv[3], sys.argv[3:])`;

/** `@resources`, and the calls of `@privileged` that ordinary programs make. */
const hardened = `ioprio_set mbind migrate_pages move_pages sched_setaffinity sched_setattr sched_setparam sched_setscheduler
  set_mempolicy setpriority setrlimit chown fchown fchownat lchown capset setgroups setresuid setreuid setuid`;
/** `MemoryDenyWriteExecute=yes`: PROT_WRITE is 2, and PROT_EXEC is 4. */
const writeExecute = "mmap:6 mprotect:4 pkey_mprotect:4";
const inContainer = "unshare --pid --kill-child --mount-proc";
const otherUser = 12345;

const filter = (action: "kill" | "errno", calls: string): string => `python3 -c '${filterScript}' ${action} '${calls}'`;
const canFilter = spawnSync("sh", ["-c", `${inContainer} ${filter("kill", hardened)} true`]).status === 0;

/** Starts a member as root on another user's data directory, with a server log that is due for rotation. */
async function start(wrapper: string): Promise<{ member: ServerProcess; folder: string; database: string }> {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const [command, dataDir, log] = ["start", "data", "etcd.log"].map((name) => join(folder, name));
  writeFileSync(command, `#!/bin/sh\nexec ${wrapper} '${program("etcd")}' "$@"\n`, { mode: 0o755 });
  writeFileSync(log, "\n".repeat(1 << 20));
  mkdirSync(dataDir);
  chownSync(dataDir, otherUser, otherUser);
  const args = [
    `--log-outputs=stderr,${log}`,
    "--enable-log-rotation",
    '--log-rotation-config-json={"maxsize":1,"compress":true}',
    `--quorate-backup-url=${join(folder, "backups")}`,
  ];
  const member = await ServerProcess.start({ command, dataDir, args });
  onTestFinished(() => member.kill());
  return { member, folder, database: join(dataDir, "member/snap/db") };
}

test.runIf(canFilter)(
  "a member rotates its log, backs up, defragments and stops under a filter that kills",
  async () => {
    const { member, folder, database } = await start(`nice -n -10 ${filter("kill", hardened)}`);
    const has = (pattern: RegExp): boolean =>
      member.hasExited || readdirSync(folder, { recursive: true, encoding: "utf8" }).some((name) => pattern.test(name));
    await eventually("the server log is compressed", () => has(/\.log\.gz$/));
    await eventually("a base is uploaded", () => has(/^backups.*\.db/));
    chownSync(database, otherUser, otherUser);
    expect(await runAsync(program("etcdctl"), [`--endpoints=${member.endpoint}`, "defrag"])).toMatchObject({ code: 0 });
    expect(await member.stop()).toBe(0);
  },
);

test.runIf(canFilter)("a member locks its database and notifies systemd without executable memory", async () => {
  const address = `@quorate-test-${process.pid}`;
  const received = await listenForNotifications(address, onTestFinished);
  const { member, database } = await start(
    `env NODE_OPTIONS=--jitless NOTIFY_SOCKET=${address} ${filter("errno", writeExecute)}`,
  );
  expect(spawnSync("flock", ["-xn", database, "true"]).status).toBe(1);
  await eventually("the member has reported readiness", () => received.includes(`${member.pid} READY=1`));
});

test.runIf(canFilter)("a container's filter does not disable the change of owners", async () => {
  const { database } = await start(`${inContainer} ${filter("errno", "mbind")}`);
  expect(statSync(database).uid).toBe(otherUser);
});

test.runIf(canFilter)(
  "a unit's filter that returns errors allows Node.js, and the change of owners and priorities",
  async () => {
    const { member, database } = await start(`nice -n -10 ${filter("errno", "pkey_alloc io_uring_setup")}`);
    expect(statSync(database).uid).toBe(otherUser);
    const priorities = readdirSync(`/proc/${member.pid}/task`).map((thread) => getPriority(Number(thread)));
    if (getPriority(member.pid) < 0) expect(priorities).toContain(0);
  },
);

test.runIf(canFilter)("backups have a lower priority under a unit's filter that allows it", async () => {
  const { member } = await start(filter("kill", "iopl"));
  const children = (): string[] =>
    readFileSync(`/proc/${member.pid}/task/${member.pid}/children`, "utf8").match(/\d+/g) ?? [];
  const base = runAsync(program("quorate"), ["backup", "base", `--endpoints=${member.endpoint}`]);
  const isLowered = (): boolean => children().some((pid) => getPriority(Number(pid)) === 10);
  await eventually("a backup process runs at a lower priority", isLowered, { pauseMs: 5 });
  await base;
});

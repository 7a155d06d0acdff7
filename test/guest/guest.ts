/** A Debian machine under QEMU's software emulation. Its only link ends in the suite's private network namespace. */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { run, until } from "./commands.ts";
import { built, guestAddress, logFolder, toolPath } from "./layout.ts";

const kernelArguments = [
  "root=/dev/nvme0n1 rootwait rw console=ttyS0 net.ifnames=0 quiet",
  // These shorten the emulation.
  "mitigations=off apparmor=0 no_timer_check norandmaps init_on_alloc=0 nowatchdog cryptomgr.notests",
].join(" ");

/** The guest's clock falls behind. It starts this far ahead, so that certificates issued during a test are valid. */
const defaultClockLeadMs = 4 * 3_600_000;

/** The host's page cache outlasts a power cut of the guest, so the guest need not wait for the host's disk. */
const cache = "cache=unsafe";

/** Upstream's etcdctl, for a member in the guest with the default URLs. */
export const etcdctl = "/share/upstream/etcdctl --endpoints=127.0.0.1:2379 --dial-timeout=60s --command-timeout=60s";

export class Guest {
  /** On the host; removed with the guest. */
  readonly folder = temporaryFolder();
  /** On the host; kept. */
  readonly logs: string;
  readonly #drives: string[] = [];
  readonly #sshSocket = join(this.folder, "ssh");
  readonly #clockLeadMs: number;
  #boots = 0;
  #qemu: ServerProcess | undefined;

  constructor(name: string, { clockLeadMs = defaultClockLeadMs } = {}) {
    this.#clockLeadMs = clockLeadMs;
    this.logs = join(logFolder, name);
    removeFolder(this.logs);
    mkdirSync(this.logs, { recursive: true });
  }

  /** Boots from a fresh copy of the built disk. @param volume - a folder whose files become the device /dev/vda. */
  async start(volume?: string): Promise<void> {
    const [disk, second] = [join(this.folder, "disk"), join(this.folder, "volume")];
    await run("qemu-img", ["create", "-f", "qcow2", "-F", "raw", "-b", built.disk, disk]);
    // The kernel has NVMe built in, so it needs no initrd.
    this.#drives.push("-drive", `file=${disk},if=none,id=disk,${cache}`, "-device", "nvme,drive=disk,serial=1");
    if (volume !== undefined) {
      await run("mke2fs", ["-q", "-t", "ext4", "-d", volume, second, "8G"]);
      this.#drives.push("-drive", `file=${second},format=raw,if=virtio,${cache}`);
    }
    await this.boot();
  }

  async boot(): Promise<void> {
    const kernel = readdirSync(toolPath("guest", "boot")).find((name) => name.startsWith("vmlinuz-"));
    const options = {
      accel: "tcg",
      cpu: "Westmere",
      m: "4096",
      // While the guest computes, its clock advances by 1 ns per instruction. Slow emulation then causes
      // no timeouts in the guest, so its programs can keep their defaults.
      icount: "shift=0",
      rtc: `base=${new Date(Date.now() + this.#clockLeadMs).toISOString().slice(0, 19)},clock=vm`,
      display: "none",
      serial: `file:${join(this.logs, `console-${++this.#boots}.log`)}`,
      kernel: toolPath("guest", `boot/${kernel}`),
      append: kernelArguments,
      netdev: "tap,id=net,ifname=tap0,script=no,downscript=no",
      device: "virtio-net-pci,netdev=net,romfile=",
    };
    const flags = [
      "-nodefaults",
      ...this.#drives,
      ...Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]),
    ];
    const qemu = ServerProcess.spawn({ command: "qemu-system-x86_64", flags, env: {}, port: 0, peerUrl: "" });
    this.#qemu = qemu;
    await until("the guest accepts commands", async () => qemu.hasExited || (await this.run("true")));
    if (qemu.hasExited) throw new Error(`QEMU exited:\n${qemu.lines.join("\n")}`);
  }

  /** Runs a script as root. @returns the trimmed standard output. @throws at the first command that fails. */
  run(script: string, input = ""): Promise<string> {
    return run("ssh", [...this.#sshArguments(), `set -euo pipefail\n${script}`], { input });
  }

  async write(path: string, text: string): Promise<void> {
    await this.run(`mkdir -p "$(dirname ${path})"; cat >${path}`, `${text}\n`);
  }

  /** Loses the guest's page cache. No write is torn. */
  async cutPower(): Promise<void> {
    await this.#qemu?.kill();
    // The shared connection may not exist.
    await run("ssh", ["-O", "exit", ...this.#sshArguments()]).catch(() => undefined);
    rmSync(this.#sshSocket, { force: true });
  }

  /** The number of processes that the kernel has killed for lack of memory since the boot, in any cgroup. */
  async oomKills(): Promise<number> {
    return Number.parseInt(await this.run("sed -n 's/^oom_kill //p' /proc/vmstat"));
  }

  /** Saves the journal and the logs of the remaining pods first. */
  async stop(): Promise<void> {
    if (this.#qemu !== undefined) {
      const script = "journalctl --no-pager; find /var/log -path '*/pods/*.log' -exec tail -v -n +1 {} +";
      writeFileSync(join(this.logs, "journal.log"), await this.run(script).catch(messageOf));
      await this.cutPower();
    }
    removeFolder(this.folder);
  }

  #sshArguments(): string[] {
    const options = [
      "IdentitiesOnly=yes",
      "BatchMode=yes",
      `UserKnownHostsFile=${join(this.folder, "known-hosts")}`,
      "StrictHostKeyChecking=accept-new",
      "LogLevel=error",
      "ConnectTimeout=120",
      "ControlMaster=auto",
      "ControlPersist=yes",
      `ControlPath=${this.#sshSocket}`,
    ];
    return ["-F", "none", "-i", built.sshKey, ...options.map((option) => `-o${option}`), `root@${guestAddress}`];
  }
}

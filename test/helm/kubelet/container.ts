/**
 * Runs a container's command in its own mount namespace and root directory, as its user. The root has the layout of
 * deploy/Dockerfile, made of this machine's /usr, the running Node.js and this checkout's build.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, realpathSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root as checkout, runAsync, type RunResult } from "../../support/process.ts";
import { identityOf, type Pod } from "./pod-spec.ts";

export interface Mount {
  readonly source: string;
  readonly target: string;
  readonly isWritable?: boolean;
}

export interface ContainerOptions {
  /** A directory that does not exist yet. */
  readonly folder: string;
  readonly pod: Pod;
  readonly sandboxPid: number;
  readonly mounts: readonly Mount[];
  readonly env: Readonly<Record<string, string>>;
  readonly command: readonly string[];
}

export class Container {
  /** The exit code, or 137 after a signal. */
  readonly exited: Promise<number>;
  log = "";
  readonly #child: ChildProcess;
  /** Followed by a command, runs it inside the root directory. */
  readonly #enter: readonly string[];
  readonly #preStopSeconds: number;

  constructor(options: ContainerOptions) {
    const { folder, pod, sandboxPid, env, command } = options;
    const { runAsUser, runAsGroup, fsGroup } = identityOf(pod);
    const variables = { PATH: "/usr/local/bin:/usr/bin", HOME: "/var/lib/etcd", ...env };
    const chroot = ["chroot", `--userspec=+${runAsUser}:+${runAsGroup}`, `--groups=+${fsGroup}`, join(folder, "root")];
    const assignments = Object.entries(variables).map((pair) => pair.join("="));
    this.#enter = [...chroot, "/usr/bin/env", "-i", "--chdir=/var/lib/etcd", ...assignments];
    const mountAll = ["sh", "-c", 'mount --all --fstab "$0" && exec "$@"', prepareRoot(options)];
    const args = [`--target=${sandboxPid}`, "--net", "unshare", "--mount", ...mountAll, ...this.#enter, ...command];
    const child = spawn("nsenter", args, { stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => (this.log += text));
    }
    this.exited = new Promise((resolve) => child.once("close", (code) => resolve(code ?? 137)));
    this.#child = child;
    this.#preStopSeconds = pod.spec.containers[0].lifecycle?.preStop.sleep.seconds ?? 0;
  }

  exec(command: readonly string[]): Promise<RunResult> {
    return runAsync("nsenter", [`--target=${this.#child.pid}`, "--net", "--mount", ...this.#enter, ...command]);
  }

  /** The sleep of the preStop hook counts towards the grace period. */
  async stop(graceSeconds: number): Promise<void> {
    const timers = [
      setTimeout(() => this.#child.kill("SIGKILL"), graceSeconds * 1000),
      setTimeout(() => this.#child.kill("SIGTERM"), this.#preStopSeconds * 1000),
    ];
    await this.exited;
    for (const timer of timers) clearTimeout(timer);
  }
}

/** Creates the root directory with its mount points. @returns the path of its fstab. */
function prepareRoot({ folder, pod, mounts }: ContainerOptions): string {
  const [root, programs] = [join(folder, "root"), join(folder, "programs")];
  for (const path of [join(root, "etc"), join(root, "proc"), programs]) mkdirSync(path, { recursive: true });
  for (const name of ["bin", "lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name));
  for (const name of ["etcd", "etcdctl", "quorate"]) symlinkSync(`/opt/quorate/bin/${name}`, join(programs, name));
  symlinkSync("/opt/node/bin/node", join(programs, "node"));
  writeFileSync(join(root, "etc/nsswitch.conf"), "hosts: files\n");
  const all: Mount[] = [
    { source: root, target: "/", isWritable: pod.spec.containers[0].securityContext.readOnlyRootFilesystem !== true },
    { source: "/usr", target: "/usr" },
    { source: programs, target: "/usr/local/bin" },
    { source: dirname(dirname(realpathSync(process.execPath))), target: "/opt/node" },
    ...["bin", "dist", "package.json"].map((name) => ({
      source: join(checkout, name),
      target: `/opt/quorate/${name}`,
    })),
    ...["/dev/null", "/dev/urandom"].map((path) => ({ source: path, target: path, isWritable: true })),
    ...mounts,
  ];
  const lines = all.map(({ source, target, isWritable }) => {
    const path = join(root, target);
    const isDirectory = statSync(source).isDirectory();
    mkdirSync(isDirectory ? path : dirname(path), { recursive: true });
    if (!isDirectory) writeFileSync(path, "");
    return `${source.replaceAll(" ", "\\040")} ${path} none bind,${isWritable === true ? "rw" : "ro"}\n`;
  });
  writeFileSync(join(folder, "fstab"), `${lines.join("")}proc ${root}/proc proc defaults\n`);
  return join(folder, "fstab");
}

/** The tests that may be skipped under `CI=true`, and why. Any other skip fails the run; see `skip-check.ts`. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

export interface AllowedSkip {
  readonly reason: string;
  /** Whether the reason applies on this machine. If it does not, the tests must run. */
  readonly applies: () => boolean;
  /** Relative to the repository's root. */
  readonly files: readonly string[];
  /** Restricts the entry to the tests whose full names match. */
  readonly names?: RegExp;
}

function fails(program: string, ...args: string[]): boolean {
  return spawnSync(program, args, { stdio: "ignore" }).status !== 0;
}

/** `.ci/run` installs or requires these programs, so it skips none of the tests. */
function without(program: string, versionArgument: string, files: readonly string[]): AllowedSkip {
  return { reason: `${program} is not installed`, applies: () => fails(program, versionArgument), files };
}

const namespaces = ["--mount", "--net", "--pid", "--fork", "--mount-proc"];

export const allowedSkips: readonly AllowedSkip[] = [
  {
    reason: "the system is not Linux",
    applies: () => process.platform !== "linux" || !existsSync("/dev/full"),
    files: [
      "bench/bursts/bursts.test.ts",
      "src/backup/backup-tool.integration.test.ts",
      "src/platform/node/directory-lock.integration.test.ts",
      "src/platform/node/listener.integration.test.ts",
      "src/platform/node/non-blocking-write.integration.test.ts",
      "src/server/bootstrap/data-dir-lock.integration.test.ts",
      "test/backup/memory-limit.test.ts",
      "test/ci/map.test.ts",
      "test/ci/run.test.ts",
      "test/ci/workflows.test.ts",
      "test/commands/process-list.test.ts",
      "test/installation/release.test.ts",
      "test/live-memory/defragmentation.test.ts",
      "test/process/installer-scripts.test.ts",
      "test/process/data-dir-lock.long.test.ts",
      "test/process/log.test.ts",
      "test/process/notify.test.ts",
      "test/process/priority.test.ts",
      "test/process/recover-remote.long.test.ts",
      "test/process/signals.test.ts",
      "test/torture/relays.test.ts",
    ],
  },
  {
    reason: "the user is not root, or may not create namespaces and mounts",
    applies: () => process.getuid?.() !== 0 || fails("unshare", ...namespaces, "mount", "-t", "tmpfs", "tmpfs", "/tmp"),
    files: [
      "test/backup/owner.test.ts",
      "test/cluster/discovery.long.test.ts",
      "test/interop/discovery.test.ts",
      "test/interop/follower/shared-volume.test.ts",
      "test/process/bad-input.test.ts",
      "test/process/data-dir-lock.long.test.ts",
      "test/process/full-disk.long.test.ts",
      "test/process/gateway.long.test.ts",
      "test/process/recover-remote.long.test.ts",
      "test/process/remount.long.test.ts",
      "test/process/system-call-filter.test.ts",
      "test/backup/scheduled-backup.long.test.ts",
      "test/deploy/systemd-paths.test.ts",
      "test/upgrade/data-dir-lock.test.ts",
    ],
  },
  {
    reason: "the system does not count the I/O of a process",
    applies: () => !existsSync("/proc/self/io"),
    files: ["src/platform/node/disk.integration.test.ts"],
  },
  {
    reason: "user namespaces are not available",
    applies: () => fails("unshare", "--user", "--map-root-user", "--pid", "--fork", "--mount-proc", "true"),
    files: ["test/process/signals.test.ts"],
  },
  {
    reason: "this Node.js does not start without /proc",
    applies: () => fails("unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs /proc && "$0" -v', process.execPath),
    files: ["test/process/data-dir-lock.long.test.ts"],
    names: /without \/proc/,
  },
  without("openssl", "version", [
    "src/platform/node/network-tls.integration.test.ts",
    "test/cluster/discovery.long.test.ts",
    "test/cluster/proxied-peers.long.test.ts",
    "test/deploy/files.test.ts",
    "test/diagnosis/certificate-steps.test.ts",
    "test/diagnosis/member-findings.long.test.ts",
    "test/network-faults/seeds.test.ts",
    "test/process/before-ready.test.ts",
    "test/process/gateway.long.test.ts",
    "test/process/grpc-proxy.long.test.ts",
    "test/security/tls-holes.test.ts",
    "test/tls/audit-log.test.ts",
    "test/tls/certificate-user.long.test.ts",
    "test/tls/cluster.test.ts",
    "test/tls/etcdctl.long.test.ts",
    "test/tls/flags/auto-tls.long.test.ts",
    "test/tls/flags/client-side.test.ts",
    "test/tls/flags/live-change.test.ts",
    "test/tls/flags/peer-side.long.test.ts",
    "test/tls/flags/invalid-flags.test.ts",
    "test/tls/flags/versions.test.ts",
    "test/tls/handlers-http2.test.ts",
    "test/tls/kubernetes-guide-recovery.long.test.ts",
    "test/tls/kubernetes-guide.long.test.ts",
    "test/tls/long-commands.test.ts",
    "test/tls/one-port.test.ts",
    "test/tls/pipes.test.ts",
    "test/tls/recipe.test.ts",
  ]),
  without("script", "--version", [
    "test/diagnosis/member-findings.long.test.ts",
    "test/commands/password-prompt.test.ts",
    "test/commands/tools.test.ts",
  ]),
  {
    reason: "FUSE or bindfs is not available",
    applies: () => !existsSync("/dev/fuse") || fails("bindfs", "--version"),
    files: ["test/process/remount.long.test.ts"],
  },
  without("perl", "--version", ["src/platform/node/listener.integration.test.ts"]),
  without("git", "--version", ["test/ci/run.test.ts"]),
  {
    reason: "the sources are not a git checkout",
    applies: () => fails("git", "ls-files", "--error-unmatch", ".ci/run"),
    files: ["test/ci/map.test.ts"],
  },
  without("python3", "--version", ["test/process/notify.test.ts"]),
  {
    reason: "python3 cannot load libseccomp",
    applies: () => fails("python3", "-c", "import ctypes; ctypes.CDLL('libseccomp.so.2')"),
    files: ["test/process/system-call-filter.test.ts"],
  },
  without("go", "version", ["test/process/pprof.long.test.ts"]),
  without("systemd-analyze", "--version", ["test/deploy/files.test.ts"]),
  {
    reason: "neither Debian nor conda-forge packages etcd-defrag, and not every Go module proxy serves it",
    applies: () => true,
    files: ["test/interop/defrag.test.ts"],
    names: /both pick the same members|etcd-defrag defragments every member/,
  },
  {
    reason: "upstream 3.6 lacks the flags that 3.7 added",
    applies: () => true,
    files: ["test/interop/side-by-side.test.ts"],
    names: /upstream etcd 3\.6: .* the flags and commands added in 3\.7$/,
  },
];

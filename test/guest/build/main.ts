/** Builds what the guest suite needs from the built checkout. It uses the npm registry, which the suite cannot reach. */
import { cpSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { unpack, writeArchive } from "../../../scripts/release/archive.ts";
import { filesOf, releaseFolder } from "../../../scripts/release/layout.ts";
import { downloadRuntime, selectRuntime } from "../../../scripts/release/runtime.ts";
import { currentVersion } from "../../../scripts/release/version.ts";
import { removeFolder } from "../../support/process.ts";
import { shellBlocksOf } from "../../support/shell-blocks.ts";
import { run, shell } from "../commands.ts";
import { buildFolder, built, checkout, toolPath } from "../layout.ts";
import { buildImages } from "./images.ts";
import { runKubeadm } from "./kubeadm.ts";

const scratch = join(buildFolder, "scratch");
/** The guest's root directory. */
const tree = join(scratch, "tree");
const share = join(tree, "share");

async function copySystem(node: string): Promise<void> {
  await run("cp", ["--archive", `${toolPath("guest", "")}/.`, tree]);
  await run("cp", ["--recursive", "--no-preserve=mode", join(checkout, "test/guest/build/etc"), tree]);
  const env = { NODE: node, KUBELET: toolPath("kubeadm", "bin/kubelet"), KEY: built.sshKey };
  await shell(
    `chmod 0755 .
    install "$NODE" "$KUBELET" usr/local/bin
    ssh-keygen -q -t ed25519 -N '' -C guest -f "$KEY"
    install -D -m 0600 "$KEY.pub" root/.ssh/authorized_keys
    # Each test starts the services that it needs.
    find etc/systemd/system '(' -name 'etcd*.service' -o -name containerd.service -o -name '*.timer' ')' -delete
    ln -s ../network.service etc/systemd/system/multi-user.target.wants`,
    { cwd: tree, env },
  );
}

async function copyPrograms(node: string): Promise<void> {
  const peers = join(checkout, "node_modules", ".cache", "peers");
  for (const name of ["etcd", "etcdctl", "etcdutl"]) {
    await run("install", ["-D", join(peers, `${name}36`), join(share, "upstream", name)]);
  }
  writeArchive(join(share, "quorate.tar.gz"), "quorate", scratch);
  unpack(join(share, "quorate.tar.gz"), built.archive);
  await run("sh", ["deploy/make-executables.sh", node, join(share, "single"), "etcd", "quorate"], {
    cwd: built.archive,
  });
}

/** Runs the README's command, which replaces release/ in the checkout. */
async function packageTools(): Promise<void> {
  const [command] = shellBlocksOf("README.md");
  await shell(command, { cwd: checkout, env: process.env });
  cpSync(join(checkout, releaseFolder), join(share, "release"), { recursive: true });
  unpack(join(checkout, filesOf({ version: currentVersion() }).tools(process.arch)), built.tools);
}

removeFolder(buildFolder);
mkdirSync(scratch, { recursive: true });
try {
  const node = selectRuntime(undefined, scratch).program;
  cpSync(join(downloadRuntime("arm64", scratch), "bin", "node"), built.arm64Node);
  await copySystem(node);
  await copyPrograms(node);
  await packageTools();
  await buildImages(node, share, scratch);
  await runKubeadm(tree);
  await run("mke2fs", ["-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", tree, built.disk, "16G"]);
} finally {
  removeFolder(scratch);
}

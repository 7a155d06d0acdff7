/** Builds the container image, and runs its programs. It needs buildah and root, but no container runtime. */
import { dirname, join } from "node:path";
import { type Command, run } from "./command.ts";
import { commitAnnotation, type Release } from "./layout.ts";
import type { Runtime } from "./runtime.ts";

/** As in deploy/Dockerfile. */
const baseImage = "docker.io/library/node:26-slim";

/** A buildah with its own storage below `scratch`. The vfs driver also works inside a container. */
export function buildahIn(scratch: string): Command {
  return ["buildah", "--storage-driver=vfs", `--root=${join(scratch, "storage")}`, `--runroot=${join(scratch, "run")}`];
}

export function pullBaseImage(buildah: Command): void {
  run([...buildah, "pull", "--quiet", baseImage]);
}

/** Replaces the base image for a machine that reaches no image registry. */
export function imitateBaseImage(buildah: Command, { program }: Runtime): void {
  const base = run([...buildah, "from", "scratch"]);
  run(["bash", "test/installation/base-image.sh", dirname(dirname(program)), run([...buildah, "mount", base])]);
  run([...buildah, "config", "--env=PATH=/usr/local/bin:/usr/bin", base]);
  run([...buildah, "commit", "--quiet", "--rm", base, baseImage]);
}

/** Writes an OCI archive. @param source - the unpacked archive. */
export function writeImage(buildah: Command, release: Release, source: string, target: string): void {
  const labels = [
    `${commitAnnotation}=${release.commit}`,
    `org.opencontainers.image.version=${release.version}`,
    `org.opencontainers.image.source=${release.repositoryUrl}`,
  ].map((label) => `--label=${label}`);
  const options = ["--isolation=chroot", "--pull-never", `--file=${join(source, "deploy/Dockerfile")}`, ...labels];
  run([...buildah, "bud", ...options, "--tag=built", source]);
  run([...buildah, "push", "--quiet", "built", `oci-archive:${target}`]);
  // The checks must load the file.
  run([...buildah, "rmi", "built"]);
}

/** @returns a function that gives the prefix for a command in a container of the archive's image, from options of `buildah run`. */
export function loadImage(buildah: Command, archive: string): (...options: string[]) => Command {
  const container = run([...buildah, "from", "--quiet", `oci-archive:${archive}`]);
  return (...options) => [...buildah, "run", "--isolation=chroot", ...options, container, "--"];
}

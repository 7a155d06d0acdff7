/**
 * Builds the container images without a registry. An emulated containerd imports about 1 MB a second, so each image is
 * split: NAME.tar has its configuration and a marker file, and the folder NAME has its files. ../node.ts joins them.
 */
import { dirname, join } from "node:path";
import { shell } from "../commands.ts";
import { built, checkout, images } from "../layout.ts";

/** Each script creates a container that is named after its image. */
const recipes: Record<keyof typeof images, string> = {
  pause: `
    buildah from --name pause scratch
    echo 'int pause(void); void _exit(int), *signal(int, void *); int main(void) { signal(15, _exit); for (;;) pause(); }' |
      cc -static -x c -o "$(buildah mount pause)/pause" -
    buildah config --entrypoint '["/pause"]' pause`,
  upstream: `
    buildah from --name upstream scratch
    buildah copy upstream "$SHARE/upstream" /usr/local/bin
    for library in $(ldd "$SHARE/upstream/etcd" | grep -o '/[^ ]*'); do
      cp --dereference --parents "$library" "$(buildah mount upstream)"
    done
    buildah config --env PATH=/usr/local/bin upstream`,
  quorate: `
    buildah from --name base scratch
    bash "$CHECKOUT/test/installation/base-image.sh" "$NODE_PREFIX" "$(buildah mount base)"
    buildah config --env PATH=/usr/local/bin:/usr/bin base
    buildah commit --quiet --rm base docker.io/library/node:26-slim
    buildah bud --isolation chroot --pull-never -f deploy/Dockerfile -t built .
    buildah from --pull-never --name quorate built`,
};

/** Writes `share`/images. */
export async function buildImages(node: string, share: string, scratch: string): Promise<void> {
  const env = {
    CHECKOUT: checkout,
    NODE_PREFIX: dirname(dirname(node)),
    SHARE: share,
    STORAGE: join(scratch, "buildah"),
  };
  for (const name of ["pause", "upstream", "quorate"] as const) {
    await shell(
      `runroot=$(mktemp -d)
      trap 'rm -r "$runroot"' EXIT
      buildah() { command buildah --storage-driver vfs --root "$STORAGE" --runroot "$runroot" "$@"; }
      ${recipes[name]}
      mkdir -p "$SHARE/images/${name}"
      mv "$(buildah mount ${name})"/* "$SHARE/images/${name}"
      touch "$(buildah mount ${name})/is-${name}"
      buildah commit --quiet --squash --rm ${name} "docker-archive:$SHARE/images/${name}.tar:${images[name]}"`,
      { cwd: built.archive, env },
    );
  }
}

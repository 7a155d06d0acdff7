/**
 * Builds the container images without a registry. An emulated containerd imports about 1 MB a second, so each image is
 * split: NAME.tar has its configuration and a marker file, and the folder NAME has its files. ../node.ts joins them.
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, realpathSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { removeFolder, temporaryFolder } from "../../support/process.ts";
import { shell } from "../commands.ts";
import { built, checkout, images } from "../layout.ts";

type Name = keyof typeof images;

/** Each script creates a container that is named after its image. It runs in an empty folder. */
const recipes: Record<Name, string> = {
  pause: `
    echo 'int pause(void); int main(void) { for (;;) pause(); }' | cc -static -x c -o pause -
    buildah from --name pause scratch
    buildah copy pause . /
    buildah config --entrypoint '["/pause"]' pause`,
  upstream: `
    install -D --target-directory=usr/local/bin "$SHARE"/upstream/*
    for library in $(ldd usr/local/bin/etcd | grep -o '/[^ ]*'); do cp --dereference --parents "$library" .; done
    buildah from --name upstream scratch
    buildah copy upstream . /
    buildah config --env PATH=/usr/local/bin upstream`,
  quorate: `
    bash "$CHECKOUT/test/installation/base-image.sh" "$NODE_PREFIX" .
    buildah from --name base scratch
    buildah copy base . /
    buildah config --env PATH=/usr/local/bin:/usr/bin base
    buildah commit --quiet --rm base docker.io/library/node:26-slim
    buildah bud --isolation chroot --pull-never -f "$ARCHIVE/deploy/Dockerfile" -t built "$ARCHIVE"
    buildah from --pull-never --name quorate built`,
};

/** Writes `share`/images. */
export async function buildImages(node: string, share: string, scratch: string): Promise<void> {
  const storage = join(realpathSync(scratch), "buildah");
  // buildah limits the length of this path.
  const runroot = temporaryFolder();
  const env = {
    ARCHIVE: built.archive,
    CHECKOUT: checkout,
    NODE_PREFIX: dirname(dirname(node)),
    RUNROOT: runroot,
    SHARE: share,
    STORAGE: storage,
  };
  const alias = 'buildah() { command buildah --storage-driver vfs --root "$STORAGE" --runroot "$RUNROOT" "$@"; }';
  const script = (text: string) => shell(`${alias}\n${text}`, { cwd: mkdtempSync(join(scratch, "work-")), env });
  mkdirSync(join(share, "images"));
  try {
    for (const name of Object.keys(recipes) as Name[]) {
      await script(recipes[name]);
      const files = await script(`buildah mount ${name}`);
      assert.ok(files.startsWith(`${storage}/`), `the container's files are outside the storage: ${files}`);
      renameSync(files, join(share, "images", name));
      mkdirSync(files);
      writeFileSync(join(files, `is-${name}`), "");
      await script(`buildah commit --squash --rm ${name} "docker-archive:$SHARE/images/${name}.tar:${images[name]}"`);
    }
  } finally {
    removeFolder(runroot);
  }
}

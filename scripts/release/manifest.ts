/** The package.json of an installed package. It has no scripts: npm would warn about `prepare`, which only a clone needs. */
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import { createTar, parseTar } from "nanotar";

/** nanotar truncates longer names. */
const nameBytesMax = 100;
/** nanotar omits the two empty blocks that end an archive if its padding has no room for them. */
const endOfArchive = new Uint8Array(1024);

export function shippedManifest(text: string, additions: object = {}): string {
  const manifest = { ...(JSON.parse(text) as object), ...additions, scripts: undefined, devDependencies: undefined };
  return `${JSON.stringify(manifest, undefined, 2)}\n`;
}

/** Replaces the manifest in the output of `npm pack`, atomically. */
export function rewriteManifest(tarball: string, additions: object = {}): void {
  const files = parseTar(new Uint8Array(gunzipSync(readFileSync(tarball)))).map(({ name, data, text, attrs }) => {
    if (Buffer.byteLength(name) > nameBytesMax) throw new Error(`${name}: longer than ${nameBytesMax} bytes`);
    const content = name === "package/package.json" ? shippedManifest(text, additions) : data;
    // nanotar reads seconds and writes milliseconds.
    const kept = { mode: attrs?.mode ?? "644", mtime: (attrs?.mtime ?? 0) * 1000, uid: 0, gid: 0 };
    return { name, data: content ?? new Uint8Array(), attrs: kept };
  });
  writeFileSync(`${tarball}.tmp`, gzipSync(Buffer.concat([createTar(files), endOfArchive])));
  renameSync(`${tarball}.tmp`, tarball);
}

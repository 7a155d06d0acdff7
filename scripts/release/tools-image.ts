/**
 * Writes an OCI image archive without a container engine, a registry or root. Its one layer has the tools in /opt/quorate,
 * and this machine's copies of the libraries that the executable loads. It has no shell.
 *
 * @see https://github.com/opencontainers/image-spec/blob/main/image-layout.md
 */
import { createHash } from "node:crypto";
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { rootCertificates } from "node:tls";
import { gzipSync } from "node:zlib";
import { writeTar } from "./archive.ts";
import { run } from "./command.ts";

const program = "/opt/quorate/bin/quorate";
/** Before 2.34, glibc loads these to resolve a name. */
const resolverLibraries = ["libnss_dns.so.2", "libnss_files.so.2", "libresolv.so.2"];
/** The libraries' licenses, on Debian and Ubuntu. */
const licenses = ["libc6", "libstdc++6", "libgcc-s1", "libatomic1"].map((name) => `/usr/share/doc/${name}/copyright`);

/** @param tools - the folder that becomes /opt/quorate. */
export function writeToolsImage(tools: string, name: string, target: string, scratch: string): void {
  const [root, layout, layerPath] = ["tools-root", "tools-image", "tools-layer.tar"].map((each) => join(scratch, each));
  writeRoot(tools, root);
  writeTar(layerPath, root, ["."]);
  const layer = readFileSync(layerPath);

  mkdirSync(join(layout, "blobs", "sha256"), { recursive: true });
  const blob = (type: string, content: Buffer): object => {
    const digest = digestOf(content);
    writeFileSync(join(layout, "blobs", digest.replace(":", "/")), content);
    return { mediaType: mediaType(type), digest, size: content.length };
  };
  const platform = { os: "linux", architecture: process.arch === "x64" ? "amd64" : process.arch };
  const config = {
    ...platform,
    config: { Env: ["PATH=/usr/local/bin"], Cmd: ["quorate"] },
    rootfs: { type: "layers", diff_ids: [digestOf(layer)] },
  };
  const manifest = {
    schemaVersion: 2,
    mediaType: mediaType("manifest.v1+json"),
    config: blob("config.v1+json", json(config)),
    layers: [blob("layer.v1.tar+gzip", gzipSync(layer))],
  };
  const annotations = { "io.containerd.image.name": name, "org.opencontainers.image.ref.name": name };
  const manifests = [{ ...blob("manifest.v1+json", json(manifest)), platform, annotations }];
  writeFileSync(join(layout, "index.json"), json({ schemaVersion: 2, manifests }));
  writeFileSync(join(layout, "oci-layout"), json({ imageLayoutVersion: "1.0.0" }));
  writeTar(target, layout, ["oci-layout", "index.json", "blobs"]);
}

function writeRoot(tools: string, root: string): void {
  const place = (path: string): string => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    return join(root, path);
  };
  const copy = (source: string, path: string): void => cpSync(source, place(path), { dereference: true });
  cpSync(tools, place("/opt/quorate"), { recursive: true });
  symlinkSync(program, place("/usr/local/bin/quorate"));
  mkdirSync(place("/tmp"));
  chmodSync(place("/tmp"), 0o1777);
  writeFileSync(place("/etc/passwd"), "root:x:0:0::/:/sbin/nologin\n");
  writeFileSync(place("/etc/group"), "root:x:0:\n");
  writeFileSync(place("/etc/nsswitch.conf"), "hosts: files dns\n");
  // Node.js's list, because this machine may trust private authorities.
  writeFileSync(place("/etc/ssl/certs/ca-certificates.crt"), `${rootCertificates.join("\n")}\n`);

  const listed = run(["ldd", join(root, program)]);
  const libraries = Array.from(listed.matchAll(/=> (\/\S+)/g), ([, path]) => path);
  const libc = libraries.find((path) => basename(path) === "libc.so.6");
  const loader = /^\s*(\/\S+)/m.exec(listed)?.[1];
  if (libc === undefined || loader === undefined) throw new Error(`the image needs a machine with glibc:\n${listed}`);
  copy(loader, loader);
  // The loader searches glibc's own folder without a cache or a variable.
  const resolvers = resolverLibraries.map((name) => join(dirname(libc), name)).filter((path) => existsSync(path));
  for (const path of [...libraries, ...resolvers]) copy(path, join(dirname(libc), basename(path)));
  for (const path of licenses) if (existsSync(path)) copy(path, path);
}

const mediaType = (type: string): string => `application/vnd.oci.image.${type}`;
const json = (value: object): Buffer => Buffer.from(JSON.stringify(value));
const digestOf = (content: Buffer): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;

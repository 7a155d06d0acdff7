/** The release archive: the npm package, installable without a registry. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sbomPath } from "../sbom/document.ts";
import { shippedManifest } from "./manifest.ts";

/** Runs `npm pack`. @returns the path of the tarball. */
export function pack(specifier: string, destination: string): string {
  const args = ["pack", specifier, "--ignore-scripts", "--loglevel=error", "--pack-destination", destination];
  const printed = execFileSync("npm", args, { encoding: "utf8", stdio: "pipe" }).trim();
  return join(destination, printed.slice(printed.lastIndexOf("\n") + 1));
}

export function unpack(tarball: string, folder: string): void {
  mkdirSync(folder);
  execFileSync("tar", ["-xzf", tarball, "--strip-components=1", "-C", folder]);
}

/** @param title - the archive's top-level folder. */
export function writeArchive(target: string, title: string, scratch: string): void {
  const folder = join(scratch, title);
  unpack(pack(".", scratch), folder);
  writeFileSync(join(folder, "package.json"), shippedManifest(readFileSync("package.json", "utf8")));
  cpSync(sbomPath, join(folder, "sbom.cdx.json"));
  cpSync("deploy/README.md", join(folder, "README.md"));
  compress(scratch, title, target);
}

/** Writes the folder `name` of `parent` as a compressed tarball. */
export function compress(parent: string, name: string, target: string): void {
  writeTar(target, parent, ["-z", name]);
}

/** With GNU tar, the same files give the same bytes. @param words - tar's further options, then names in `parent`. */
export function writeTar(target: string, parent: string, words: readonly string[]): void {
  const isGnu = execFileSync("tar", ["--version"], { encoding: "utf8" }).includes("GNU");
  const reproducible = isGnu ? ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0"] : [];
  execFileSync("tar", [...reproducible, "-cf", target, "-C", parent, ...words]);
}

/** A CycloneDX 1.5 SBOM of the bundled libraries. Unlike `npm sbom`, it has no timestamp or random serial number. */
import { readFileSync, writeFileSync } from "node:fs";

/** Written by the build. Relative to the root of the checkout or package. */
export const sbomPath = "dist/sbom.cdx.json";

export interface Component {
  readonly type: string;
  readonly name: string;
  readonly version: string;
  readonly [field: string]: unknown;
}

export interface Sbom {
  readonly components: readonly Component[];
  readonly [field: string]: unknown;
}

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
}

interface LockedPackage {
  readonly version: string;
  readonly license?: string;
  readonly integrity?: string;
}

/** @param folders - the keys of the bundled packages in package-lock.json. */
export function createSbom(folders: readonly string[]): Sbom {
  const { name, packages } = JSON.parse(readFileSync("package-lock.json", "utf8")) as {
    name: string;
    packages: Record<string, LockedPackage>;
  };
  const { version, license } = packages[""];
  const component = { type: "application", name, version, licenses: [{ expression: license }] };
  const components = folders.map((folder) => library(folder, packages[folder]));
  return { bomFormat: "CycloneDX", specVersion: "1.5", version: 1, metadata: { component }, components };
}

function library(folder: string, locked: LockedPackage | undefined): Component {
  const { name, version, license } = JSON.parse(readFileSync(`${folder}/package.json`, "utf8")) as Manifest;
  // Other package managers ignore the lock file and may have installed another version.
  const digest = locked?.version === version ? /sha512-(\S+)/.exec(locked.integrity ?? "")?.[1] : undefined;
  return {
    type: "library",
    "bom-ref": folder,
    name,
    version,
    purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    licenses: license === undefined ? [] : [{ expression: license }],
    hashes: digest === undefined ? [] : [{ alg: "SHA-512", content: Buffer.from(digest, "base64").toString("hex") }],
  };
}

/** Adds the Node.js that a single executable embeds. */
export function withRuntime(sbom: Sbom, version: string): Sbom {
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`;
  const runtime = { type: "platform", name: "node", version, purl: `pkg:generic/node@${version}`, cpe };
  return { ...sbom, components: [...sbom.components, runtime] };
}

export function readSbom(path = sbomPath): Sbom {
  return JSON.parse(readFileSync(path, "utf8")) as Sbom;
}

export function writeSbom(path: string, sbom: Sbom): void {
  writeFileSync(path, `${JSON.stringify(sbom, undefined, 2)}\n`);
}

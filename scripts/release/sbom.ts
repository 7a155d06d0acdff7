/** A CycloneDX 1.5 SBOM of the production dependencies. Unlike `npm sbom`, it has no timestamp or random serial number. */
import { readFileSync } from "node:fs";

interface LockedPackage {
  readonly version: string;
  readonly dev?: boolean;
  readonly license?: string;
  readonly integrity?: string;
}

/** @param nodeVersion - the embedded Node.js, if there is one. */
export function sbom(nodeVersion?: string): string {
  const lock = JSON.parse(readFileSync("package-lock.json", "utf8")) as {
    name: string;
    packages: Record<string, LockedPackage>;
  };
  const { "": own, ...packages } = lock.packages;
  const components = Object.entries(packages)
    .filter(([, { dev }]) => dev !== true)
    .map(([path, locked]) => library(path, locked));
  if (nodeVersion !== undefined) components.push(runtime(nodeVersion));
  const component = {
    type: "application",
    name: lock.name,
    version: own.version,
    licenses: [{ expression: own.license }],
  };
  const document = { bomFormat: "CycloneDX", specVersion: "1.5", version: 1, metadata: { component }, components };
  return `${JSON.stringify(document, undefined, 2)}\n`;
}

function library(path: string, { version, license, integrity = "" }: LockedPackage): object {
  const name = path.replace(/^.*node_modules\//, "");
  const digest = /sha512-(\S+)/.exec(integrity)?.[1];
  return {
    type: "library",
    "bom-ref": path,
    name,
    version,
    purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    licenses: license === undefined ? [] : [{ expression: license }],
    hashes: digest === undefined ? [] : [{ alg: "SHA-512", content: Buffer.from(digest, "base64").toString("hex") }],
  };
}

function runtime(version: string): object {
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`;
  return { type: "platform", name: "node", version, purl: `pkg:generic/node@${version}`, cpe };
}

/** Opens the store at a location. The AWS SDK is a separate bundle, which is loaded only for S3. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { getAsset, isSea } from "node:sea";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import { pemText } from "../../base/user-text.ts";
import { readSystemRootsAsPem } from "../../platform/node/certificate-files.ts";
import { loadUserBytes } from "../../platform/node/user-file.ts";
import { type DirectoryHost, DirectoryStore } from "./directory-store.ts";
import { formatLocation, type RepositoryLocation } from "./location.ts";
import { MissingObjectError, type ObjectStore, StoreError } from "./object-store.ts";
import type * as s3 from "./s3-store.ts";

/** Defined by the build of dist/, which then omits the import of s3-store.ts. */
declare const hasS3Bundle: true | undefined;

const bundleName = "s3.cjs";
const caBytesMax = 16 << 20;
let loaded: typeof s3 | undefined;

/**
 * Sends no request, and reads no AWS file: a sidecar may write it later.
 *
 * @param isCommand - the caller retries failed requests, serves no clients, and has checked that a directory exists.
 * @throws {Error} when the CA file or the SDK cannot be read.
 */
export async function openStore(
  host: DirectoryHost,
  location: RepositoryLocation,
  isCommand = false,
): Promise<ObjectStore> {
  if (location.kind === "directory") return new DirectoryStore(host, location.path, isCommand);
  if (location.caFile !== "") await loadCa(location.caFile);
  loaded ??= typeof hasS3Bundle === "undefined" ? await import("./s3-store.ts") : loadBundle();
  const { createAgents } = await import("./proxy-agents.ts");
  const url = formatLocation(location);
  return loaded.openS3Store({
    ...location,
    url,
    isCommand,
    createAgents: async (caFile) =>
      createAgents(await (caFile === "" ? readSystemRootsAsPem(process.env["NODE_EXTRA_CA_CERTS"]) : loadCa(caFile))),
    missing: (key) => new MissingObjectError(url, key),
    failure: (...args) => new StoreError(...args),
  });
}

async function loadCa(path: string): Promise<string> {
  const text = pemText(await loadUserBytes(path, caBytesMax));
  if (!text.includes("-----BEGIN CERTIFICATE-----")) throw new Error(`${path} holds no PEM certificate`);
  return text;
}

function loadBundle(): typeof s3 {
  const filename = isSea() ? process.execPath : fileURLToPath(new URL(`../tools/${bundleName}`, import.meta.url));
  if (!existsSync(filename)) throw new Error(`${filename} is missing: install quorate again`);
  const source = isSea() ? getAsset(bundleName, "utf8") : readFileSync(filename, "utf8");
  const module = { exports: {} };
  const run = compileFunction(source, ["exports", "require", "module", "__filename"], { filename: bundleName });
  run(module.exports, createRequire(filename), module, filename);
  return module.exports as typeof s3;
}

/**
 * The `postpack` script: removes the scripts from the manifest in the tarball that `npm pack` has written. npm cannot pack another
 * manifest than the clone's, which needs `prepare` for git URLs, and an interrupted pack would not undo a change to that file.
 *
 * With --in-place it changes package.json itself, for npm's temporary clone of a git URL.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { rewriteManifest, shippedManifest } from "./manifest.ts";

const { env } = process;
const text = readFileSync("package.json", "utf8");

if (process.argv[2] === "--in-place") writeFileSync("package.json", shippedManifest(text));
else if (env["npm_command"] === "pack" && env["npm_config_dry_run"] !== "true") {
  const { name, version } = JSON.parse(text) as { name: string; version: string };
  const file = `${name}-${version}.tgz`;
  rewriteManifest(resolve(env["INIT_CWD"] ?? "", env["npm_config_pack_destination"] ?? "", file));
  if (env["npm_config_loglevel"] !== "silent")
    console.error(`Removed the scripts from ${file}. The checksums that npm prints do not include that change.`);
}

/**
 * npm run package [-- --archive-only | --node FOLDER]. Runs in the root of a built checkout and writes release/:
 *
 *     quorate-VERSION.tar.gz        the package, for machines with Node.js
 *     quorate-VERSION.cdx.json      its SBOM
 *     quorate-VERSION-linux-ARCH/   single executables, with their own SBOM
 *     SHA256SUMS
 */
import { cpSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { sbomPath } from "../sbom/document.ts";
import { writeArchive } from "./archive.ts";
import { writeChecksums } from "./checksums.ts";
import { runScript } from "./command.ts";
import { writeExecutables } from "./executables.ts";
import { selectRuntime } from "./runtime.ts";
import { currentVersion } from "./version.ts";

const release = "release";
const title = `quorate-${currentVersion()}`;

await runScript("package", (scratch) => {
  const { values } = parseArgs({ options: { "archive-only": { type: "boolean" }, node: { type: "string" } } });
  if (process.platform !== "linux") console.error("single executables are built on Linux only");
  const hasExecutables = process.platform === "linux" && values["archive-only"] !== true;
  const runtime = hasExecutables ? selectRuntime(values.node, scratch) : undefined;
  rmSync(release, { recursive: true, force: true });
  mkdirSync(release);
  writeArchive(join(release, `${title}.tar.gz`), title, scratch);
  cpSync(sbomPath, join(release, `${title}.cdx.json`));
  if (runtime !== undefined) writeExecutables(".", runtime, join(release, `${title}-linux-${process.arch}`));
  writeChecksums(release);
  for (const name of readdirSync(release)) console.log(join(release, name));
});

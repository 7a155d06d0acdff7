/**
 * npm run package [-- [--archive-only | --tools] [--node FOLDER]]. Runs in the root of a built checkout and writes release/:
 *
 *     quorate-VERSION.tar.gz        the package, for machines with Node.js
 *     quorate-VERSION.cdx.json      its SBOM
 *     quorate-VERSION-linux-ARCH/   single executables, with their own SBOM
 *     SHA256SUMS
 *
 * With --tools, it writes these instead of the first three:
 *
 *     quorate-tools-VERSION-linux-ARCH.tar.gz   the executable quorate, its manual and the backup follower's files
 *     quorate-tools-VERSION-image-ARCH.tar      the same as an OCI image archive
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
import { writeTools } from "./tools.ts";
import { currentVersion } from "./version.ts";

const release = "release";
const title = `quorate-${currentVersion()}`;

await runScript("package", (scratch) => {
  const options = {
    "archive-only": { type: "boolean" },
    tools: { type: "boolean" },
    node: { type: "string" },
  } as const;
  const { values } = parseArgs({ options });
  const hasExecutables = process.platform === "linux" && values["archive-only"] !== true;
  if (values.tools === true && !hasExecutables) throw new Error("--tools needs Linux, and excludes --archive-only");
  if (process.platform !== "linux") console.error("single executables are built on Linux only");
  const runtime = hasExecutables ? selectRuntime(values.node, scratch) : undefined;
  rmSync(release, { recursive: true, force: true });
  mkdirSync(release);
  if (values.tools === true && runtime !== undefined) writeTools(".", currentVersion(), runtime, scratch);
  else {
    writeArchive(join(release, `${title}.tar.gz`), title, scratch);
    cpSync(sbomPath, join(release, `${title}.cdx.json`));
    if (runtime !== undefined) writeExecutables(".", runtime, join(release, `${title}-linux-${process.arch}`));
  }
  writeChecksums(release);
  for (const name of readdirSync(release)) console.log(join(release, name));
});

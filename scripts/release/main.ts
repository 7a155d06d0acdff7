/**
 * npm run package [-- --archive-only | --node FOLDER]. Runs in the root of a built checkout and writes release/:
 *
 *     quorate-VERSION.tar.gz        the package, for machines with Node.js
 *     quorate-VERSION.cdx.json      its SBOM
 *     quorate-VERSION-linux-ARCH/   single executables, with their own SBOM
 *     SHA256SUMS
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/base/errors.ts";
import { readSbom, sbomPath, withRuntime, writeSbom } from "../sbom/document.ts";
import { writeArchive } from "./archive.ts";
import { type Runtime, selectRuntime } from "./runtime.ts";

const release = "release";
const manifest = JSON.parse(readFileSync("package.json", "utf8")) as { name: string; version: string; bin: object };
const title = `${manifest.name}-${manifest.version}`;

function writeExecutables(runtime: Runtime): void {
  const folder = join(release, `${title}-linux-${process.arch}`);
  execFileSync("sh", ["deploy/make-executables.sh", runtime.program, folder, ...Object.keys(manifest.bin)], {
    stdio: "pipe",
  });
  for (const file of ["LICENSE", "dist/THIRD-PARTY-LICENSES.txt", "deploy/etcd.service"]) {
    cpSync(file, join(folder, basename(file)));
  }
  cpSync(runtime.license, join(folder, "NODE-LICENSE"));
  writeSbom(join(folder, "sbom.cdx.json"), withRuntime(readSbom(), runtime.version));
}

function writeChecksums(): void {
  const lines = readdirSync(release, { recursive: true, encoding: "utf8" })
    .filter((path) => statSync(join(release, path)).isFile())
    .toSorted()
    .map(
      (path) =>
        `${createHash("sha256")
          .update(readFileSync(join(release, path)))
          .digest("hex")}  ${path}\n`,
    );
  writeFileSync(join(release, "SHA256SUMS"), lines.join(""));
}

function main(scratch: string): void {
  const { values } = parseArgs({ options: { "archive-only": { type: "boolean" }, node: { type: "string" } } });
  if (process.platform !== "linux") console.error("single executables are built on Linux only");
  const hasExecutables = process.platform === "linux" && values["archive-only"] !== true;
  const runtime = hasExecutables ? selectRuntime(values.node, scratch) : undefined;
  rmSync(release, { recursive: true, force: true });
  mkdirSync(release);
  writeArchive(join(release, `${title}.tar.gz`), title, scratch);
  cpSync(sbomPath, join(release, `${title}.cdx.json`));
  if (runtime !== undefined) writeExecutables(runtime);
  writeChecksums();
  for (const name of readdirSync(release)) console.log(join(release, name));
}

const temporary = mkdtempSync(join(tmpdir(), "quorate-package-"));
try {
  main(temporary);
} catch (error) {
  console.error(`npm run package: ${messageOf(error)}`);
  process.exitCode = 1;
} finally {
  rmSync(temporary, { recursive: true, force: true });
}

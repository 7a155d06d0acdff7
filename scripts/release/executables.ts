/** The folder of single executables, with their licenses, SBOM and manual. */
import { cpSync, readFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { readSbom, sbomPath, withRuntime, writeSbom } from "../sbom/document.ts";
import { run } from "./command.ts";
import type { Runtime } from "./runtime.ts";

/** @param source - a built checkout or the unpacked archive. @param only - the programs; by default all, with their units. */
export function writeExecutables(source: string, runtime: Runtime, folder: string, only?: readonly string[]): void {
  const { bin } = JSON.parse(readFileSync(join(source, "package.json"), "utf8")) as { bin: object };
  run(["sh", "deploy/make-executables.sh", runtime.program, resolve(folder), ...(only ?? Object.keys(bin))], {
    cwd: source,
  });
  const units = only === undefined ? ["deploy/etcd.service", "deploy/quorate-backup.service"] : [];
  for (const file of ["LICENSE", "dist/THIRD-PARTY-LICENSES.txt", ...units]) {
    cpSync(join(source, file), join(folder, basename(file)));
  }
  for (const name of ["docs", "CHANGELOG.md", "SECURITY.md"])
    cpSync(join(source, name), join(folder, name), { recursive: true });
  cpSync(runtime.license, join(folder, "NODE-LICENSE"));
  writeSbom(join(folder, "sbom.cdx.json"), withRuntime(readSbom(join(source, sbomPath)), runtime.version));
}

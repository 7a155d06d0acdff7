/** The tools for a cluster that keeps etcd: the executable `quorate` alone, as an archive and as an image. */
import { cpSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { compress } from "./archive.ts";
import { writeExecutables } from "./executables.ts";
import { filesOf, toolsImageName } from "./layout.ts";
import type { Runtime } from "./runtime.ts";
import { writeToolsImage } from "./tools-image.ts";

const pod = "quorate-backup.yaml";
const deploymentFiles = ["quorate-backup.service", "prometheus-rules.yaml", "grafana-dashboard.json"];

/** Writes both files of this architecture. @param source - a built checkout or the unpacked archive. */
export function writeTools(source: string, version: string, runtime: Runtime, scratch: string): void {
  // Unpacked in /opt, it has the paths that the manual uses.
  const parent = join(scratch, "tools");
  const folder = join(parent, "quorate");
  writeExecutables(source, runtime, folder, ["quorate"]);
  for (const name of ["bin", "deploy"]) mkdirSync(join(folder, name));
  renameSync(join(folder, "quorate"), join(folder, "bin", "quorate"));
  for (const name of deploymentFiles) cpSync(join(source, "deploy", name), join(folder, "deploy", name));
  cpSync(join(source, "deploy", "README-tools.md"), join(folder, "README.md"));
  const image = toolsImageName(version);
  const manifest = readFileSync(join(source, "deploy", pod), "utf8").replace(/image: .*/, `image: ${image}`);
  writeFileSync(join(folder, "deploy", pod), manifest);

  const files = filesOf({ version });
  compress(parent, "quorate", files.tools(process.arch));
  writeToolsImage(folder, image, files.toolsImage(process.arch), scratch);
}

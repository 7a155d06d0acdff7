/** The two build stages of a release. Each writes its files to release/, installs them, and checks that they serve. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { sbomPath } from "../sbom/document.ts";
import { compress, unpack, writeArchive } from "./archive.ts";
import { checkChart, writeChart } from "./chart.ts";
import { type Command, npm, run } from "./command.ts";
import { writeExecutables } from "./executables.ts";
import { buildahIn, imitateBaseImage, loadImage, pullBaseImage, writeImage } from "./image.ts";
import { filesOf, type Release, releaseFolder } from "./layout.ts";
import { rewriteManifest } from "./manifest.ts";
import { selectRuntime } from "./runtime.ts";
import { checkServes, onLoopback, printingPid } from "./serves.ts";
import { writeTools } from "./tools.ts";

/** Builds dist/ and empties release/. @returns the commit that dist/ records. */
export function buildSources(): string {
  rmSync(releaseFolder, { recursive: true, force: true });
  mkdirSync(releaseFolder);
  run(npm("run", "prepare"));
  return readFileSync("dist/tools/commit.txt", "utf8").trim();
}

/** @param bin - the folder of the programs in the tarball. */
async function checkTarball({ commit }: Release, tarball: string, bin: string, scratch: string): Promise<void> {
  const home = mkdtempSync(join(scratch, "installed-"));
  unpack(tarball, join(home, "files"));
  await checkServes(await onLoopback((program) => [join(home, "files", bin, program)], home), commit, scratch);
}

/** The files for all architectures. */
export async function buildPortableFiles(release: Release, scratch: string): Promise<void> {
  const files = filesOf(release);
  console.log(`== ${files.npmPackage}`);
  run(npm("pack", `--pack-destination=${resolve(releaseFolder)}`));
  // npm's trusted publishing compares this field with the workflow's repository.
  rewriteManifest(files.npmPackage, { repository: { type: "git", url: `git+${release.repositoryUrl}.git` } });
  console.log(run(npm("run", "--silent", "smoke", "--", releaseFolder)));

  console.log(`== ${files.archive}`);
  writeArchive(files.archive, basename(files.archive, ".tar.gz"), scratch);
  cpSync(sbomPath, files.sbom);
  await checkTarball(release, files.archive, "bin", scratch);

  console.log(`== ${files.chart}`);
  writeChart(release, files.chart, scratch);
}

/** The executables, the tools and the images for this architecture. All are built from the archive in release/. */
export async function buildNativeFiles(release: Release, isDryRun: boolean, scratch: string): Promise<void> {
  const files = filesOf(release);
  const [executables, image] = [files.executables(process.arch), files.image(process.arch)];
  const source = join(scratch, "source");
  unpack(files.archive, source);
  const runtime = selectRuntime(undefined, scratch);

  console.log(`== ${executables}`);
  const name = basename(executables, ".tar.gz");
  writeExecutables(source, runtime, join(scratch, name));
  compress(scratch, name, executables);
  await checkTarball(release, executables, "", scratch);

  const buildah = buildahIn(scratch);
  console.log(`== ${files.tools(process.arch)}, ${files.toolsImage(process.arch)}`);
  writeTools(source, release.version, runtime, scratch);
  unpack(files.tools(process.arch), join(scratch, "installed-tools"));
  const inTools = loadImage(buildah, files.toolsImage(process.arch));
  for (const quorate of [[join(scratch, "installed-tools", "bin", "quorate")], [...inTools(), "quorate"]]) {
    const printed = run([...quorate, "version"]);
    if (!printed.includes(`Version: ${release.version}\n`))
      throw new Error(`the tools report another version:\n${printed}`);
  }

  console.log(`== ${image}`);
  if (isDryRun) imitateBaseImage(buildah, runtime);
  else pullBaseImage(buildah);
  writeImage(buildah, release, source, image);
  const inImage = loadImage(buildah, image);
  const commandOf = (program: string): Command => [
    ...inImage("--user=etcd"),
    ...(program === "etcd" ? printingPid : []),
    program,
  ];
  await checkServes(await onLoopback(commandOf, "/var/lib/etcd"), release.commit, scratch);

  console.log("== the chart's pod in that image");
  await checkChart(release, files.chart, inImage, scratch);
}

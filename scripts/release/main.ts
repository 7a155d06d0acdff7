/**
 * npm run release -- STAGE --tag vX.Y.Z    runs one stage of .github/workflows/release.yml:
 *
 *     portable   audits, and builds the npm package, the archive, the SBOM and the chart
 *     native     builds the executables, the tools and the images for this architecture
 *     publish    writes the checksums, and publishes the files of all architectures
 *
 * npm run release -- --dry-run             runs the first two, and prints what the third would publish
 */
import { existsSync } from "node:fs";
import { delimiter, resolve } from "node:path";
import { parseArgs } from "node:util";
import { audit } from "./audit.ts";
import { buildNativeFiles, buildPortableFiles, buildSources } from "./build.ts";
import { writeChecksums } from "./checksums.ts";
import { attempt, run, runScript } from "./command.ts";
import { allFiles, architectures, describeRelease, filesOf, type Release, releaseFolder } from "./layout.ts";
import { destinationsOf, logIn, notesOf, publish } from "./publish.ts";
import { currentVersion, versionEdits } from "./version.ts";

const { env } = process;

function checkVersion(release: Release): void {
  const differing = [...versionEdits(release.version).keys()];
  if (differing.length > 0) throw new Error(`not at version ${release.version}: ${differing.join(", ")}`);
  notesOf(release);
}

function requireFiles(paths: readonly string[]): void {
  const missing = paths.filter((path) => !existsSync(path));
  if (missing.length > 0) throw new Error(`an earlier stage must write ${missing.join(", ")}`);
}

/** @throws {Error} unless the working tree is exactly the tag's, and the tag is the version's. */
function taggedRelease(tag: string): Release {
  const version = currentVersion();
  if (tag !== `v${version}`) throw new Error(`the tag ${tag} differs from the version, ${version}`);
  const commit = run(["git", "rev-parse", "HEAD"]);
  if (attempt(["git", "rev-parse", "--verify", `refs/tags/${tag}^{commit}`]).stdout.trim() !== commit)
    throw new Error(`HEAD does not have the tag ${tag}`);
  const changes = run(["git", "status", "--porcelain"]);
  if (changes !== "") throw new Error(`the working tree has changes:\n${changes}`);
  const repository = env["GITHUB_REPOSITORY"];
  if (!repository) throw new Error("set GITHUB_REPOSITORY to OWNER/NAME");
  const release = describeRelease(version, commit, repository, env);
  checkVersion(release);
  return release;
}

const stages: Record<string, (release: Release, scratch: string) => void | Promise<void>> = {
  async portable(release, scratch) {
    buildSources();
    const unaudited = audit();
    if (unaudited !== undefined) throw new Error(unaudited);
    await buildPortableFiles(release, scratch);
  },
  async native(release, scratch) {
    const { archive, chart } = filesOf(release);
    requireFiles([archive, chart]);
    await buildNativeFiles(release, false, scratch);
  },
  publish(release, scratch) {
    requireFiles(allFiles(release, architectures));
    writeChecksums(releaseFolder);
    logIn(release, scratch);
    publish(destinationsOf(release, architectures, scratch));
  },
};

async function dryRun(scratch: string): Promise<void> {
  if (process.platform !== "linux" || process.getuid?.() !== 0) throw new Error("a dry run needs Linux and root");
  for (const program of ["buildah", "helm"]) run([program, "version"]);
  const release = describeRelease(currentVersion(), buildSources(), env["GITHUB_REPOSITORY"] || "OWNER/quorate", env);
  checkVersion(release);
  const unaudited = audit();
  await buildPortableFiles(release, scratch);
  await buildNativeFiles(release, true, scratch);
  writeChecksums(releaseFolder);

  console.log(`\nNothing was published. The tag ${release.tag} on commit ${release.commit} would publish:`);
  for (const { name, files } of destinationsOf(release, [process.arch], scratch)) {
    requireFiles(files);
    console.log([name, ...files].join("\n    "));
  }
  console.log(`The release notes have ${notesOf(release).split("\n").length} lines.`);
  console.log(`A release has the executables and the image for ${architectures.join(" and ")}.`);
  console.log("This image has a stand-in for its base image, and must not be deployed.");
  console.log(unaudited === undefined ? "The audit found no advisory." : `${unaudited}. A release would fail.`);
}

// Where .ci/install-tools puts Helm.
env["PATH"] = [resolve("node_modules/.cache/tools/helm/bin"), env["PATH"]].join(delimiter);

await runScript("release", async (scratch) => {
  const options = { "dry-run": { type: "boolean" }, tag: { type: "string" } } as const;
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const { "dry-run": isDryRun = false, tag } = values;
  const stage = positionals.join(" ");
  if (isDryRun && stage === "" && tag === undefined) await dryRun(scratch);
  else if (!isDryRun && Object.hasOwn(stages, stage) && tag !== undefined)
    await stages[stage](taggedRelease(tag), scratch);
  else throw new Error(`usage: npm run release -- --dry-run | ${Object.keys(stages).join("|")} --tag vX.Y.Z`);
});

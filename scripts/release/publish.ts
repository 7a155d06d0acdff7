/**
 * Publishes the files of release/. It can be repeated after a failure: it skips what is published, never replaces it, and
 * uploads nothing if a destination has this version from other sources. The GitHub release comes last, and announces the rest.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parse } from "yaml";
import { releaseNotes } from "./changelog.ts";
import { checksumsName } from "./checksums.ts";
import { lookUp, npm, run } from "./command.ts";
import { buildahIn } from "./image.ts";
import {
  allFiles,
  chartRepository,
  commitAnnotation,
  filesOf,
  imageName,
  type Release,
  releaseFolder,
} from "./layout.ts";

export interface Destination {
  readonly name: string;
  readonly files: readonly string[];
  /** @throws {Error} if the destination cannot be read, or has this version from other sources. */
  isPublished(): boolean;
  publish(): void;
}

/** How registries report a missing tag or repository. */
const notInRegistry = /manifest unknown|name unknown|: not found$/im;

function expectSame(name: string, found: string | undefined, expected: string): void {
  if (found !== expected)
    throw new Error(`${name} is already published with ${found} instead of ${expected}; release a new version`);
}

function imageDestination(release: Release, arches: readonly string[], scratch: string): Destination {
  const buildah = buildahIn(scratch);
  const name = imageName(release);
  const files = arches.map(filesOf(release).image);
  return {
    name,
    files,
    isPublished() {
      // `manifest inspect` would download less, but ignores the credentials in buildah 1.28.
      const id = lookUp([...buildah, "pull", "--quiet", `docker://${name}`], notInRegistry);
      if (id === undefined) return false;
      const format = `--format={{index .OCIv1.Config.Labels "${commitAnnotation}"}}`;
      const commit = run([...buildah, "inspect", "--type=image", format, id]);
      // Only root or buildah can delete the image's files.
      run([...buildah, "rmi", id]);
      expectSame(name, commit, release.commit);
      return true;
    },
    publish() {
      run([...buildah, "manifest", "create", "index"]);
      for (const file of files) run([...buildah, "manifest", "add", "index", `oci-archive:${resolve(file)}`]);
      // The tag is written after all images.
      run([...buildah, "manifest", "push", "--all", "--format=oci", "index", `docker://${name}`]);
    },
  };
}

function chartDestination(release: Release): Destination {
  const url = `${chartRepository(release)}/quorate`;
  const name = `${url}:${release.version}`;
  const { chart } = filesOf(release);
  return {
    name,
    files: [chart],
    isPublished() {
      const metadata = lookUp(["helm", "show", "chart", url, `--version=${release.version}`], notInRegistry);
      if (metadata === undefined) return false;
      const { annotations } = parse(metadata) as { annotations?: Record<string, string> };
      expectSame(name, annotations?.[commitAnnotation], release.commit);
      return true;
    },
    publish: () => void run(["helm", "push", chart, chartRepository(release)]),
  };
}

function npmDestination(release: Release): Destination {
  const specifier = `quorate@${release.version}`;
  const { npmPackage } = filesOf(release);
  return {
    name: `npm: ${specifier}`,
    files: [npmPackage],
    isPublished() {
      const integrity = lookUp(
        npm("view", specifier, "dist.integrity", "--prefer-online", "--loglevel=error"),
        /\bE404\b/,
      );
      if (!integrity) return false;
      // The same commit gives the same package.
      expectSame(
        specifier,
        integrity,
        `sha512-${createHash("sha512").update(readFileSync(npmPackage)).digest("base64")}`,
      );
      return true;
    },
    publish: () => void run(npm("publish", resolve(npmPackage), "--access=public", "--loglevel=warn")),
  };
}

function githubDestination(release: Release, arches: readonly string[]): Destination {
  const { tag, version, repositoryUrl } = release;
  const files = [...allFiles(release, arches), join(releaseFolder, checksumsName)];
  const gh = (verb: string, ...args: string[]): string[] => [
    "gh",
    "release",
    verb,
    tag,
    `--repo=${repositoryUrl}`,
    ...args,
  ];
  const isDraft = (): string | undefined => lookUp(gh("view", "--json=isDraft", "--jq=.isDraft"), /release not found/);
  return {
    name: `${repositoryUrl}/releases/tag/${tag}`,
    files,
    isPublished: () => isDraft() === "false",
    publish() {
      // gh keeps the release a draft until every file is uploaded, so an interrupted run may have left one.
      if (isDraft() === "true") run(gh("delete", "--yes"));
      const options = ["--verify-tag", `--title=quorate ${version}`, "--notes-file=-"];
      run(gh("create", ...options, ...files), { input: notesOf(release) });
    },
  };
}

export function notesOf({ version, repositoryUrl, tag }: Release): string {
  return releaseNotes(version, `${repositoryUrl}/blob/${tag}`);
}

/** Contacts nothing until a method is called. */
export function destinationsOf(release: Release, arches: readonly string[], scratch: string): Destination[] {
  return [
    imageDestination(release, arches, scratch),
    chartDestination(release),
    npmDestination(release),
    githubDestination(release, arches),
  ];
}

/** Logs buildah and Helm in. Their credentials are stored below `scratch`. */
export function logIn({ registry }: Release, scratch: string): void {
  const { env } = process;
  const [host] = registry.split("/");
  // The workflow's token is sent only to GitHub.
  const [defaultUser, defaultPassword] = host === "ghcr.io" ? [env["GITHUB_ACTOR"], env["GH_TOKEN"]] : [];
  const user = env["RELEASE_REGISTRY_USER"] || defaultUser;
  const password = env["RELEASE_REGISTRY_PASSWORD"] || defaultPassword;
  if (!user || !password) throw new Error(`set RELEASE_REGISTRY_USER and RELEASE_REGISTRY_PASSWORD for ${host}`);
  env["REGISTRY_AUTH_FILE"] = join(scratch, "buildah-auth.json");
  env["HELM_REGISTRY_CONFIG"] = join(scratch, "helm-auth.json");
  for (const program of [buildahIn(scratch), ["helm", "registry"]])
    run([...program, "login", `--username=${user}`, "--password-stdin", host], { input: password });
}

export function publish(destinations: readonly Destination[]): void {
  const published = destinations.filter((destination) => destination.isPublished());
  for (const destination of destinations) {
    const isSkipped = published.includes(destination);
    if (!isSkipped) destination.publish();
    console.log(`${isSkipped ? "already published" : "published"}: ${destination.name}`);
  }
}

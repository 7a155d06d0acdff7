/** The files of a release, and where they are published. */
import { join } from "node:path";
import { imageTag } from "./version.ts";

export const releaseFolder = "release";
export const architectures = ["x64", "arm64"] as const;

/** The image's label and the chart's annotation that name the commit. */
export const commitAnnotation = "org.opencontainers.image.revision";

export interface Release {
  readonly version: string;
  readonly tag: string;
  readonly commit: string;
  /** OWNER/NAME on GitHub. */
  readonly repository: string;
  readonly repositoryUrl: string;
  /** HOST/PATH, below which the image and the chart are published. */
  readonly registry: string;
}

export function describeRelease(version: string, commit: string, repository: string, env: NodeJS.ProcessEnv): Release {
  // A workflow passes an unset variable as an empty one.
  const registry = env["RELEASE_REGISTRY"] || `ghcr.io/${repository.toLowerCase()}`;
  if (!/^[a-z\d.-]+(:\d+)?(\/[a-z\d._-]+)+$/.test(registry))
    throw new Error(`the registry "${registry}" does not have the form HOST/PATH, in lower case`);
  const repositoryUrl = `${env["GITHUB_SERVER_URL"] || "https://github.com"}/${repository}`;
  return { version, tag: `v${version}`, commit, repository, repositoryUrl, registry };
}

/** kubeadm appends `/etcd` to its image repository. */
export function imageName({ registry, version }: Release): string {
  return `${registry}/etcd:${imageTag(version)}`;
}

/** The image is imported, not pulled. No registry can supply another image of this name. */
export function toolsImageName(version: string): string {
  return `quorate.invalid/tools:${version}`;
}

export function chartRepository({ registry }: Release): string {
  return `oci://${registry}/charts`;
}

export function filesOf({ version }: Pick<Release, "version">) {
  const path = (suffix: string, name = "quorate"): string => join(releaseFolder, `${name}-${version}${suffix}`);
  return {
    npmPackage: path(".tgz"),
    archive: path(".tar.gz"),
    sbom: path(".cdx.json"),
    chart: path("-chart.tgz"),
    executables: (arch: string) => path(`-linux-${arch}.tar.gz`),
    image: (arch: string) => path(`-image-${arch}.tar`),
    tools: (arch: string) => path(`-linux-${arch}.tar.gz`, "quorate-tools"),
    toolsImage: (arch: string) => path(`-image-${arch}.tar`, "quorate-tools"),
  };
}

/** Every file but the checksums. */
export function allFiles(release: Release, arches: readonly string[]): string[] {
  const { executables, image, tools, toolsImage, ...portable } = filesOf(release);
  return [
    ...Object.values(portable),
    ...arches.flatMap((arch) => [executables, image, tools, toolsImage].map((file) => file(arch))),
  ];
}

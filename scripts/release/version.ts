/** Where the repository states its version. Paths are relative to the working directory. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { etcdVersion } from "../../src/membership/version.ts";

/** Each pattern matches only the version, and must match in its file. */
const declarations: readonly (readonly [path: string, pattern: RegExp])[] = [
  ["package.json", /(?<=^ {2}"version": ")[^"]+/m],
  ["package-lock.json", /(?<=^ {2}"version": ")[^"]+/m],
  ["package-lock.json", /(?<="": \{\s+"name": "[^"]+",\s+"version": ")[^"]+/],
  ["src/embed/version.ts", /(?<=quorateVersion = ")[^"]+/],
  ["deploy/helm/quorate/Chart.yaml", /(?<=^version: ).+/m],
  ["deploy/helm/quorate/Chart.yaml", /(?<=^appVersion: ).+/m],
];

/** A tag after an image name or kubeadm's `imageTag`. Other mentions of a version describe that release, and stay. */
const imageTags = /(?<=\/etcd:|imageTag: "?)\d+\.\d+\.\d+-quorate\.\d+\.\d+\.\d+/g;

export function currentVersion(): string {
  return (JSON.parse(readFileSync("package.json", "utf8")) as { version: string }).version;
}

export function imageTag(version: string): string {
  return `${etcdVersion}-quorate.${version}`;
}

function filesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? filesIn(join(folder, entry.name)) : [join(folder, entry.name)],
  );
}

/** @returns the new text of each file that states another version, by path. Writes nothing. */
export function versionEdits(version: string): Map<string, string> {
  const edits = new Map<string, string>();
  const read = (path: string): string => edits.get(path) ?? readFileSync(path, "utf8");
  const replace = (path: string, pattern: RegExp, value: string): void => {
    const text = read(path);
    const edited = text.replace(pattern, value);
    if (edited !== text) edits.set(path, edited);
  };
  for (const [path, pattern] of declarations) {
    if (!pattern.test(read(path))) throw new Error(`cannot find the version in ${path}`);
    replace(path, pattern, version);
  }
  for (const path of ["README.md", ...filesIn("deploy"), ...filesIn("docs").filter((each) => each.endsWith(".md"))])
    replace(path, imageTags, imageTag(version));
  return edits;
}

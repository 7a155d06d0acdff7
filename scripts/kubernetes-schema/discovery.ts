/** Reads the stored resources of a Kubernetes release from the discovery documents in its source tree. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface ResourceList {
  readonly groupVersion?: string;
  readonly resources?: readonly {
    readonly name: string;
    readonly kind: string;
    readonly namespaced: boolean;
    readonly shortNames?: readonly string[];
    readonly verbs: readonly string[];
  }[];
}

/** @returns the lines of the resource table, by `PLURAL.GROUP`. */
export function readResources(kubernetes: string): Map<string, string> {
  const directory = join(kubernetes, "api", "discovery");
  const lines = new Map<string, string>();
  for (const file of readdirSync(directory).filter((name) => name.endsWith(".json"))) {
    const { groupVersion = "", resources = [] } = JSON.parse(
      readFileSync(join(directory, file), "utf8"),
    ) as ResourceList;
    const group = groupVersion.split("/").slice(0, -1);
    for (const { name, kind, namespaced, shortNames = [], verbs } of resources) {
      // Reviews and subresources are not stored, and cannot be watched.
      if (!verbs.includes("watch")) continue;
      const fullName = [name, ...group].join(".");
      lines.set(fullName, [fullName, kind, namespaced ? "Namespaced" : "Cluster", ...shortNames].join(" "));
    }
  }
  return lines;
}

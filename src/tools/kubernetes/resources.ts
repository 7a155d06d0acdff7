/** The API resources that are stored in etcd, and the names by which kubectl knows them. */
import { arrayAt, type Json, stringAt } from "./json.ts";
import { resourceTable } from "./resource-table.ts";

export interface GroupResource {
  /** Empty for the core group. */
  readonly group: string;
  readonly plural: string;
}

export interface Resource extends GroupResource {
  /** Below the `--etcd-prefix`, as in `RegistryKey.resource`. */
  readonly path: string;
  /** The singular and the kind, in lower case. */
  readonly singulars: readonly string[];
  readonly shortNames: readonly string[];
  /** Undefined if the definition cannot be read. */
  readonly isNamespaced: boolean | undefined;
}

export const definitionsPath = "apiextensions.k8s.io/customresourcedefinitions";

/** Every other built-in resource is stored under its plural. @see pkg/kubeapiserver/default_storage_factory_builder.go */
const specialPaths = new Map([
  ["apiservices", "apiregistration.k8s.io/apiservices"],
  ["customresourcedefinitions", definitionsPath],
  ["endpoints", "services/endpoints"],
  ["ingresses", "ingress"],
  ["nodes", "minions"],
  ["replicationcontrollers", "controllers"],
  ["services", "services/specs"],
]);

let builtIn: readonly Resource[] | undefined;

/** The core group comes first. Events are listed in two groups. */
export function builtInResources(): readonly Resource[] {
  return (builtIn ??= resourceTable()
    .trim()
    .split("\n")
    .map((line) => {
      const [name, kind, scope, ...shortNames] = line.split(" ");
      const { plural, group } = parseGroupResource(name);
      const path = specialPaths.get(plural) ?? plural;
      return { group, plural, path, singulars: [kind.toLowerCase()], shortNames, isNamespaced: scope === "Namespaced" };
    }));
}

/** @param name - of a CustomResourceDefinition: `PLURAL.GROUP`. @param definition - undefined if it cannot be read. */
export function customResource(name: string, definition: Json | undefined): Resource {
  const { plural, group } = parseGroupResource(name);
  const scope = stringAt(definition, "spec", "scope");
  const singulars = ["singular", "kind"].map((field) => stringAt(definition, "spec", "names", field).toLowerCase());
  return {
    group,
    plural,
    path: `${group}/${plural}`,
    singulars: singulars.filter((singular) => singular !== ""),
    shortNames: arrayAt(definition, "spec", "names", "shortNames").filter((each) => typeof each === "string"),
    isNamespaced: scope === "" ? undefined : scope === "Namespaced",
  };
}

/** The resource that is stored under a path. Undefined for a path that is neither built in nor has a group. */
export function groupResourceAt(path: string): GroupResource | undefined {
  const [group, plural] = path.split("/");
  return group.includes(".") ? { group, plural } : builtInResources().find((resource) => resource.path === path);
}

/** `deployments.apps`, or `pods` in the core group. */
export function fullName({ plural, group }: GroupResource): string {
  return group === "" ? plural : `${plural}.${group}`;
}

/**
 * The resources that a type matches, each path once. As in kubectl, case is ignored, and a plural or singular wins over a
 * short name.
 *
 * @param type - `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`.
 */
export function resourcesNamed(type: string, resources: readonly Resource[]): Resource[] {
  const { plural: name, group: qualifier } = parseGroupResource(type.toLowerCase());
  const groups = [qualifier, qualifier.replace(/^v\d+((alpha|beta)\d+)?(\.|$)/, "")];
  const candidates = type.includes(".") ? resources.filter(({ group }) => groups.includes(group)) : resources;
  const exact = candidates.filter(({ plural, singulars }) => plural === name || singulars.includes(name));
  const found = exact.length > 0 ? exact : candidates.filter(({ shortNames }) => shortNames.includes(name));
  return found.filter(({ path }, index) => found.findIndex((other) => other.path === path) === index);
}

function parseGroupResource(name: string): GroupResource {
  const [plural, ...group] = name.split(".");
  return { plural, group: group.join(".") };
}

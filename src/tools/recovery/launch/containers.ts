/** Reads the containers of a Kubernetes manifest or the services of a Compose file. */
import { messageOf } from "../../../base/errors.ts";
import { resolveScalar } from "../../../embed/settings/yaml-scalar.ts";
import type { YamlNode } from "../../../embed/settings/yaml-tree.ts";
import { containerVariable, type Launch, unknownVariables, unresolved, type Variables } from "./launch.ts";
import { parseContainerEnvironment, splitWords } from "./systemd.ts";

type Node = YamlNode | undefined;

export interface Container {
  /** For messages, such as `Pod "etcd" (line 12)`. */
  readonly label: string;
  /** Whether its name or image is etcd. */
  readonly namesEtcd: boolean;
  readonly isComposeService: boolean;
  readonly launch: Launch;
}

/** Reads the `env_file` of a service. Undefined for an optional file that does not exist. */
type ReadEnvironment = (path: string, isOptional: boolean) => string | undefined;

/** The containers of all documents, each of which may be a list of objects. */
export function parseContainers(roots: readonly YamlNode[], readEnvironment: ReadEnvironment): Container[] {
  const objects = roots.flatMap((root) => {
    const list = root.kind === "list" ? root : child(root, "items");
    return list?.kind === "list" ? list.items : [root];
  });
  return objects.flatMap((object) => [...podContainers(object, objects), ...composeServices(object, readEnvironment)]);
}

function namesEtcd(container: YamlNode, name: string): boolean {
  return [name, scalar(child(container, "image"))].some((text) => /(^|\/)(etcd|quorate)($|[:@])/.test(text));
}

function metadata(object: YamlNode, key: string): string {
  return scalar(child(child(object, "metadata"), key));
}

function podContainers(object: YamlNode, objects: readonly YamlNode[]): Container[] {
  const spec = child(object, "spec");
  const containers = children(child(child(child(spec, "template"), "spec") ?? spec, "containers"));
  const name = metadata(object, "name");
  const title = `${scalar(child(object, "kind")) || "document"}${name && ` ${JSON.stringify(name)}`}`;
  const configMaps = objects.filter(
    (each) =>
      scalar(child(each, "kind")) === "ConfigMap" && metadata(each, "namespace") === metadata(object, "namespace"),
  );
  return containers.map((container) => ({
    label: `${title} (line ${(containers.length === 1 ? object : container).line})`,
    namesEtcd: namesEtcd(container, scalar(child(container, "name"))),
    isComposeService: false,
    launch: podLaunch(container, configMaps),
  }));
}

function podLaunch(container: YamlNode, configMaps: readonly YamlNode[]): Launch {
  const environment: Variables = {};
  for (const source of items(container, "envFrom")) Object.assign(environment, variablesFrom(source, configMaps));
  const expand = (node: Node): string =>
    text(node).replace(/\$\$|\$\((\w+)\)/g, (whole, name?: string) =>
      name === undefined ? "$" : (environment[name] ?? unresolved(whole)),
    );
  for (const variable of items(container, "env")) {
    const name = scalar(child(variable, "name"));
    if (name === "") Object.assign(environment, unknownVariables(`the variable in line ${variable.line}`));
    else if (child(variable, "valueFrom") === undefined) environment[name] = expand(child(variable, "value"));
    else environment[name] = unresolved(`the valueFrom of ${name}`);
  }
  return { argv: ["command", "args"].flatMap((key) => items(container, key)).map(expand), environment };
}

/** Only a ConfigMap in the same file is followed. */
function variablesFrom(source: YamlNode, configMaps: readonly YamlNode[]): Variables {
  const name = scalar(child(child(source, "configMapRef"), "name"));
  const found = configMaps.filter((each) => name !== "" && metadata(each, "name") === name);
  if (found.length !== 1) return unknownVariables(`envFrom (line ${source.line})`);
  const prefix = scalar(child(source, "prefix"));
  return Object.fromEntries(entries(child(found[0], "data")).map(([key, value]) => [prefix + key, text(value)]));
}

function composeServices(object: YamlNode, readEnvironment: ReadEnvironment): Container[] {
  return entries(child(object, "services")).map(([name, service]) => ({
    label: `service ${JSON.stringify(name)} (line ${service.line})`,
    // The image of a service that extends another is unknown.
    namesEtcd: namesEtcd(service, name) || (name.includes("etcd") && child(service, "extends") !== undefined),
    isComposeService: true,
    launch: composeLaunch(service, readEnvironment),
  }));
}

function composeLaunch(service: YamlNode, readEnvironment: ReadEnvironment): Launch {
  const environment: Variables = {};
  if (child(service, "extends") !== undefined) Object.assign(environment, unknownVariables("extends"));
  for (const file of items(service, "env_file")) Object.assign(environment, variablesOfFile(file, readEnvironment));
  const variables = child(service, "environment");
  const assignments =
    variables?.kind === "section"
      ? entries(variables).map(([name, value]) => (isNull(value) ? name : `${name}=${interpolate(value)}`))
      : items(service, "environment").map(interpolate);
  for (const assignment of assignments) Object.assign(environment, containerVariable(assignment));
  const words = (key: string): string[] =>
    child(service, key)?.kind === "scalar"
      ? items(service, key).map(interpolate).flatMap(splitWords)
      : items(service, key).map(interpolate);
  return { argv: ["entrypoint", "command"].flatMap(words), environment };
}

/** A file that cannot be read is an error only if the service is the member. */
function variablesOfFile(file: YamlNode, readEnvironment: ReadEnvironment): Variables {
  const path = interpolate(child(file, "path") ?? file);
  const isOptional = resolveScalar(scalar(child(file, "required"))) === false;
  try {
    return parseContainerEnvironment(readEnvironment(path, isOptional) ?? "");
  } catch (error) {
    return unknownVariables(`env_file (${messageOf(error)})`);
  }
}

function interpolate(node: Node): string {
  return text(node).replace(/\$\$|\$\w+|\$\{[^}]*\}/g, (whole) => (whole === "$$" ? "$" : unresolved(whole)));
}

function child(node: Node, key: string): Node {
  return node?.kind === "section" ? node.entries.get(key) : undefined;
}

function children(node: Node): readonly YamlNode[] {
  return node?.kind === "list" ? node.items : [];
}

function entries(node: Node): [string, YamlNode][] {
  return node?.kind === "section" ? [...node.entries] : [];
}

/** Anything but a list is a single item, so that it is not overlooked. */
function items(parent: YamlNode, key: string): readonly YamlNode[] {
  const node = child(parent, key);
  if (node === undefined || isNull(node)) return [];
  return node.kind === "list" ? node.items : [node];
}

function isNull(node: YamlNode): boolean {
  return node.kind === "scalar" && node.value === null;
}

function scalar(node: Node): string {
  return node?.kind === "scalar" ? node.written : "";
}

/** An argument or a value. A template such as `{{ flags }}` is not a scalar. */
function text(node: Node): string {
  return node === undefined || node.kind === "scalar" ? scalar(node) : unresolved(`line ${node.line}`);
}

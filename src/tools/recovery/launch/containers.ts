/** Reads the containers of a Kubernetes manifest or the services of a Compose file. */
import type { YamlNode } from "../../../embed/settings/yaml-tree.ts";
import { type Launch, parseAssignment, unresolved } from "./launch.ts";
import { parseShellScript } from "./shell-script.ts";

type Node = YamlNode | undefined;

/** A Kubernetes object with containers, or a Compose file. */
export interface Workload {
  /** For messages, such as `Pod "etcd" (line 12)`. */
  readonly label: string;
  /** Whether the name or image of a container is etcd. */
  readonly namesEtcd: boolean;
  readonly launches: readonly Launch[];
}

/** The workloads of one document, which may be a list of objects. Empty for any other document. */
export function parseWorkloads(root: YamlNode): Workload[] {
  const list = root.kind === "list" ? root : child(root, "items");
  return (list?.kind === "list" ? list.items : [root]).map(parseWorkload).filter(({ launches }) => launches.length > 0);
}

function parseWorkload(object: YamlNode): Workload {
  const spec = child(object, "spec");
  const containers = withoutSidecars(child(child(child(spec, "template"), "spec") ?? spec, "containers"));
  const services = withoutSidecars(child(object, "services"));
  const name = scalar(child(child(object, "metadata"), "name"));
  const words = [scalar(child(object, "kind")) || "document", name && JSON.stringify(name), `(line ${object.line})`];
  return {
    label: words.filter((word) => word !== "").join(" "),
    namesEtcd: [...containers, ...services].some((node) => rank(node) > 0),
    launches: [...containers.map(podContainer), ...services.map(composeService)],
  };
}

/** If the name or image of a container is etcd, the other containers are omitted. */
function withoutSidecars(list: Node): YamlNode[] {
  const best = Math.max(...children(list).map(rank));
  return children(list).filter((node) => rank(node) === best);
}

function rank(container: YamlNode): number {
  return ["name", "image"].filter((key) => /(^|\/)(etcd|quorate)($|[:@])/.test(scalar(child(container, key)))).length;
}

function podContainer(container: YamlNode): Launch {
  const environment: Record<string, string> = {};
  // The kubelet leaves an undefined reference unchanged; here it may come from `envFrom`.
  const expand = (node: Node): string =>
    scalar(node).replace(/\$\$|\$\((\w+)\)/g, (whole, name?: string) =>
      name === undefined ? "$" : (environment[name] ?? unresolved(whole)),
    );
  for (const variable of children(child(container, "env"))) {
    const name = scalar(child(variable, "name"));
    environment[name] =
      child(variable, "valueFrom") === undefined ? expand(child(variable, "value")) : unresolved(name);
  }
  return { argv: ["command", "args"].flatMap((key) => children(child(container, key))).map(expand), environment };
}

function composeService(service: YamlNode): Launch {
  const interpolate = (node: Node): string =>
    scalar(node).replace(/\$\$|\$\w+|\$\{[^}]*\}/g, (whole) => (whole === "$$" ? "$" : unresolved(whole)));
  const words = (node: Node): readonly string[] =>
    node?.kind === "scalar"
      ? parseShellScript(node.written).flatMap(({ argv }) => argv)
      : children(node).map(interpolate);
  const variables = child(service, "environment");
  const assignments =
    variables?.kind === "section"
      ? [...variables.entries].map(([name, value]) => `${name}=${interpolate(value)}`)
      : words(variables);
  return {
    argv: ["entrypoint", "command"].flatMap((key) => words(child(service, key))),
    environment: Object.fromEntries(assignments.map(parseAssignment).filter((assignment) => assignment !== undefined)),
  };
}

function child(node: Node, key: string): Node {
  return node?.kind === "section" ? node.entries.get(key) : undefined;
}

function children(node: Node): readonly YamlNode[] {
  if (node?.kind === "list") return node.items;
  return node?.kind === "section" ? [...node.entries.values()] : [];
}

function scalar(node: Node): string {
  return node?.kind === "scalar" ? node.written : "";
}

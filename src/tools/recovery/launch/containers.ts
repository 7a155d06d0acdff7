/** Reads the containers of a Kubernetes manifest or the services of a Compose file. */
import type { YamlNode } from "../../../embed/settings/yaml-tree.ts";
import { type Launch, parseAssignment, unresolved } from "./launch.ts";
import { parseShellScript } from "./shell-script.ts";

type Node = YamlNode | undefined;

/** Empty for any other document. */
export function parseContainers(root: YamlNode): Launch[] {
  const spec = child(root, "spec");
  const containers = child(child(child(spec, "template"), "spec") ?? spec, "containers");
  return [
    ...withoutSidecars(containers).map(podContainer),
    ...withoutSidecars(child(root, "services")).map(composeService),
  ];
}

/** If the name or image of a container is etcd, the other containers are omitted. */
function withoutSidecars(list: Node): YamlNode[] {
  const rank = (node: YamlNode): number =>
    ["name", "image"].filter((key) => /(^|\/)(etcd|quorate)($|[:@])/.test(scalar(child(node, key)))).length;
  const best = Math.max(...children(list).map(rank));
  return children(list).filter((node) => rank(node) === best);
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

/** Runs Helm on the chart. */
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { root, runAsync } from "../support/process.ts";

export const chart = join(root, "deploy/helm/quorate");
export const argoCdValues = `--values=${join(chart, "examples/argo-cd.yaml")}`;

/**
 * @param home - holds Helm's caches, and the file `kubeconfig` if the command needs an API server.
 * @returns the standard output. @throws with the standard error if Helm fails.
 */
export async function helm(home: string, args: readonly string[]): Promise<string> {
  const command = join(root, "node_modules/.cache/tools/helm/bin/helm");
  const { code, stdout, stderr } = await runAsync(command, args, { HOME: home, KUBECONFIG: join(home, "kubeconfig") });
  if (code !== 0) throw new Error(stderr);
  return stdout;
}

/** The objects that `helm template` renders. */
export async function template(home: string, args: readonly string[]): Promise<KubeObject[]> {
  const documents = parseAllDocuments(await helm(home, ["template", ...args]));
  return documents.flatMap((document) => (document.toJS() as KubeObject | null) ?? []);
}

export function ofKind(objects: readonly KubeObject[], kind: string): KubeObject[] {
  return objects.filter((object) => object.kind === kind);
}

/** @param values - each as `key=value`. */
export function setFlags(values: readonly string[]): string[] {
  return values.map((value) => `--set=${value}`);
}

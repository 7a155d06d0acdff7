/** Runs Helm on the chart. */
import { join } from "node:path";
import { root, runAsync } from "../support/process.ts";

export const chart = join(root, "deploy/helm/quorate");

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

/** @param values - each as `key=value`. */
export function setFlags(values: readonly string[]): string[] {
  return values.map((value) => `--set=${value}`);
}

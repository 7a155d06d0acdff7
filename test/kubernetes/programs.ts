/**
 * Locates the Kubernetes programs, which scripts/fetch-kubernetes.ts builds. `QUORATE_KUBERNETES` overrides the
 * directory.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/process.ts";

/** @returns the program's path. @throws if it is missing. */
export function kubernetesProgram(name: string): string {
  const path = join(process.env["QUORATE_KUBERNETES"] ?? join(root, "node_modules", ".cache", "kubernetes"), name);
  if (!existsSync(path)) throw new Error(`${path} is missing: run this suite through its npm script`);
  return path;
}

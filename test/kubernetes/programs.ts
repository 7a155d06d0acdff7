/** Kubernetes' programs: built by scripts/fetch-kubernetes.mjs, or in the folder that `QUORATE_KUBERNETES` names. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/process.ts";

/** @throws when it is not there. */
export function built(name: string): string {
  const path = join(process.env["QUORATE_KUBERNETES"] ?? join(root, "node_modules", ".cache", "kubernetes"), name);
  if (!existsSync(path)) throw new Error(`${path} is missing: run this suite through its npm script`);
  return path;
}

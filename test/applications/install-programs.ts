/** Global setup of the suite: installs the applications unless they are present. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { root } from "../support/process.ts";

export const toolFolder = (name: "jetcd" | "patroni" | "postgresql"): string =>
  join(root, "node_modules", ".cache", "tools", name);

export function setup(): void {
  execFileSync("bash", [join(root, ".ci", "install-tools"), "jetcd", "patroni", "postgresql"], { stdio: "inherit" });
}

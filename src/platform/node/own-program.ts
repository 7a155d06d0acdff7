/**
 * Locates a sibling quorate program. There are two layouts:
 *
 *     package, checkout    <root>/dist/tools/quorate.cjs is running, and the same Node.js runs <root>/bin/etcd
 *     single executables   <folder>/quorate is running, and starts <folder>/etcd
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { isSea } from "node:sea";
import { fileURLToPath } from "node:url";

export interface ProgramCommand {
  readonly file: string;
  /** Arguments that precede the program's own. */
  readonly args: readonly string[];
}

/** @throws {Error} if the program is missing. */
export function commandOf(program: "etcd" | "quorate"): ProgramCommand {
  const launcher = isSea()
    ? join(dirname(process.execPath), program)
    : fileURLToPath(new URL(`../../bin/${program}`, import.meta.url));
  if (!existsSync(launcher)) throw new Error(`the program ${program} is missing: expected it at ${launcher}`);
  return isSea() ? { file: launcher, args: [] } : { file: process.execPath, args: [launcher] };
}

/** Reads the commands of a page, for tests that execute them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./process.ts";

/** The `sh` blocks of a page, without the indentation of a list item. @param page - a path in the checkout. */
export function shellBlocksOf(page: string): string[] {
  const blocks = readFileSync(join(root, page), "utf8").matchAll(/^( *)```sh\n(.*?)^ *```$/gms);
  return Array.from(blocks, ([, indent, block]) => block.replaceAll(new RegExp(`^${indent}`, "gm"), ""));
}

/** Executes the numbered steps of the manual's backup procedures. */
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { expect } from "vitest";
import { root, runAsync } from "../support/process.ts";

/** The `sh` blocks between a heading in docs/operations and the next heading. */
export function commandsOf(page: string, heading: string): string[] {
  const sections = readFileSync(join(root, "docs", "operations", page), "utf8").split(/^#+ /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section "${heading}"`);
  return [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, commands]) => commands.trim());
}

/** @returns standard output and standard error. */
export async function execute(commands: string, variables: Readonly<Record<string, string>>): Promise<string> {
  const PATH = [join(root, "bin"), process.env["PATH"]].join(delimiter);
  const { code, stdout, stderr } = await runAsync("sh", ["-euc", commands], { ...variables, PATH });
  expect(code, stderr).toBe(0);
  return stdout + stderr;
}

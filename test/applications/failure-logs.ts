/** Keeps the logs of a failed test in `.cache/applications`. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { onTestFailed } from "vitest";
import { root } from "../support/process.ts";

export function saveOnFailure(name: string, lines: () => readonly string[]): void {
  onTestFailed(({ task }) => {
    const folder = join(root, ".cache", "applications", task.fullTestName.replaceAll(/[^\w.]+/g, "-"));
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, `${name}.log`), lines().join("\n"));
  });
}

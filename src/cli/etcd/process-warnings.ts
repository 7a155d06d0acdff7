/** Writes the warnings of Node.js to the server log. Node.js would print them as plain text between the JSON lines. */
import type { Logger } from "../../platform/logger.ts";

export function logProcessWarnings(log: Logger): void {
  // Node.js prints through a listener of its own, which is absent with --no-warnings.
  const print = process.listeners("warning").find(({ name }) => name === "onWarning");
  if (print === undefined) return;
  process.off("warning", print).on("warning", ({ name, message, code, stack }: NodeJS.ErrnoException) => {
    log.warn("warning from Node.js", { name, code, warning: message, stack });
  });
}

/**
 * On Linux, arguments and variables are bytes and may hold keys or passwords that are not UTF-8, but Node.js decodes them and replaces
 * invalid bytes with U+FFFD. In that case the original bytes are read from /proc, and represented as in base/escaped-bytes.ts.
 */
import { readFileSync } from "node:fs";
import { textOf } from "../../base/escaped-bytes.ts";

/** The arguments after the script name. */
export function processArguments(): string[] {
  const decoded = process.argv.slice(2);
  if (!decoded.some((argument) => argument.includes("\ufffd"))) return decoded;
  const parts = readStrings("cmdline");
  // Node.js's own flags come first; the program's arguments are last.
  return parts.length >= decoded.length ? parts.slice(parts.length - decoded.length) : decoded;
}

export function processEnvironment(): Readonly<Record<string, string | undefined>> {
  const lossy = Object.keys(process.env).filter((name) => process.env[name]?.includes("\ufffd"));
  if (lossy.length === 0) return process.env;
  const environment = { ...process.env };
  for (const variable of readStrings("environ")) {
    const name = lossy.find((each) => variable.startsWith(`${each}=`));
    if (name !== undefined) environment[name] = variable.slice(name.length + 1);
  }
  return environment;
}

function readStrings(file: "cmdline" | "environ"): string[] {
  try {
    return textOf(readFileSync(`/proc/self/${file}`))
      .split("\0")
      .slice(0, -1);
  } catch {
    return []; // without /proc, the original bytes are lost
  }
}

// Runs the examples of a documentation page as a reader would. A block that starts with `// NAME` is written to a file
// of that name, and the commands of an `sh` block run in the folder with the files written so far.
//     node scripts/page-examples.ts PAGE FOLDER      FOLDER is a project with the packages installed
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

const limitMs = 60_000;

/** Every fenced block: its language and its text. */
function blocksOf(page: string): { language: string; text: string }[] {
  return [...readFileSync(page, "utf8").matchAll(/^```(\w+)\n([^]*?)^```$/gm)].map(([, language, text]) => ({
    language,
    text,
  }));
}

/** Runs one command. `npx` commands use the installed program and never contact the registry. */
function runLine(line: string, folder: string): void {
  const [program, ...args] = line.split(" ");
  const [command, rest] =
    program === "npx" ? [join(folder, "node_modules", ".bin", args[0]), args.slice(1)] : [program, args];
  if (program === "npx" && !existsSync(command)) return console.log(`${line}: skipped, not installed`);
  const result = spawnSync(command, rest, { cwd: folder, encoding: "utf8", timeout: limitMs });
  if (result.status !== 0) {
    throw new Error(`${line}: ${result.signal ?? result.status ?? result.error}\n${result.stdout}${result.stderr}`);
  }
  console.log(`${line}: works`);
}

/** @throws {Error} if an example fails or the page has none. */
function runPage(page: string, folder: string): void {
  let count = 0;
  for (const { language, text } of blocksOf(page)) {
    if (language !== "sh") {
      const name = /^\/\/ ([\w.-]+)\n/.exec(text)?.[1];
      if (name === undefined) throw new Error(`an example of ${page} has no name:\n${text}`);
      writeFileSync(join(folder, name), text);
      continue;
    }
    for (const line of text.trim().split("\n")) {
      if (line.startsWith("npm install ")) continue;
      runLine(line, folder);
      count++;
    }
  }
  if (count === 0) throw new Error(`${page} has no examples`);
}

runPage(process.argv[2], resolve(process.argv[3]));

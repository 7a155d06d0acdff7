/** Types the tutorial's commands into one bash, in a private network, and compares their output with the page. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { program } from "../support/process.ts";
import { examplesOf, lacksRoot, Shell } from "./shell.ts";

/** On the page, `...` stands for any text. */
function patternOf(output: string): RegExp {
  const literals = output.split("...").map((text) => text.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&"));
  return new RegExp(literals.join("[^]*"));
}

test.skipIf(lacksRoot)("the tutorial's commands print what it shows", async () => {
  await using shell = new Shell();
  await shell.isolateNetwork();
  shell.env["PATH"] = `${dirname(program("etcd"))}${delimiter}${shell.env["PATH"]}`;
  const folder = join(shell.home, "tutorial");
  mkdirSync(folder);
  const examples = examplesOf("docs/tutorial.md", () => true);
  const outputFile = (index: number): string => join(shell.home, `output-${index}`);
  const script = examples.map(({ command }, index) => `{ ${command}\n} >"${outputFile(index)}"; echo "done ${index}"`);
  writeFileSync(join(shell.home, "script"), script.join("\n"));

  const consoleIndex = examples.findIndex(({ command }) => command === "quorate console");
  const bash = await shell.start("bash ../script", new RegExp(`done ${consoleIndex - 1}\n`), folder);
  const url = await eventually("the console prints its URL", () => {
    return /http:\S+#token=\S+/.exec(readFileSync(outputFile(consoleIndex), "utf8"))?.[0] ?? false;
  });
  expect(shell.run(`curl --silent --fail --noproxy '*' '${url}'`)).toContain("<title>");
  // Like Ctrl-C, this reaches only the foreground command, which is the shell's newest child.
  const children = readFileSync(`/proc/${bash.child.pid}/task/${bash.child.pid}/children`, "utf8");
  process.kill(Number(children.trim().split(" ").at(-1)), "SIGINT");

  expect(await bash.ended, bash.output()).toBe(0);
  for (const [index, { command, output }] of examples.entries()) {
    // On a busy machine, doctor also reports slow disks or heartbeats.
    const expected = output.replace("No problems found.\n", "");
    expect(readFileSync(outputFile(index), "utf8"), `${command}\n${bash.output()}`).toMatch(patternOf(expected));
  }
});

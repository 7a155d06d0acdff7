/** What every command of `quorate` has in common. No command line here reaches the network or a file. */
import { describe, expect, test } from "vitest";
import { runInProcess } from "../../../../test/support/command-line.ts";
import { type Command, pathName, type Program } from "../../shared/command.ts";
import { program } from "../program.ts";
import { commandFlagsOf, connectionFlagsOf, exampleLines, formatsOf, runnablePaths } from "./contract.ts";

/** The same tree, in which each command prints its format instead of running. */
function inert(command: Command): Command {
  const run: Command["run"] = ({ flags, terminal }) =>
    terminal.output.write(`${command.name} ${terminal.environment["ETCDCTL_WRITE_OUT"] ?? flags.text("write-out")}`);
  return {
    ...command,
    ...(command.run && { run }),
    ...(command.commands && { commands: command.commands.map(inert) }),
  };
}
const inertProgram: Program = { ...program, root: inert(program.root) };

async function run(args: readonly string[], which = program, environment = {}) {
  const { exit, stdout, stderr } = await runInProcess(which, args, { environment });
  return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
}

async function complete(...words: string[]): Promise<string[]> {
  const { stdout } = await run(["__complete", ...words]);
  return stdout.split("\n").flatMap((line) => line.split("\t")[0] || []);
}

/** The arguments of each `quorate` command line in the examples, up to a redirection, a pipe or a comment. */
function examplesOf(command: Command): string[][] {
  const lines = exampleLines(command).join("\n").replaceAll("\\\n", " ").split("\n");
  return lines
    .filter((line) => !line.startsWith("#"))
    .map((line) => {
      const words = /quorate (.*?)( [>|#].*)?$/.exec(line)?.[1].match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? [];
      return words.map((word) => word.replace(/"([^"]*)"|'([^']*)'/g, "$1$2"));
    });
}

describe.each(runnablePaths([program.root]).map((path) => [pathName(path), path] as const))("%s", (_, path) => {
  const command = path[path.length - 1];
  const words = path.slice(1).map(({ name }) => name);
  const formats = formatsOf(command);
  const flags = [...commandFlagsOf(path), ...connectionFlagsOf(path)];
  const [example = words] = examplesOf(command);

  test("--help and the help command print its description, examples and exit codes in 80 columns", async () => {
    const help = await run([...words, "--help"]);
    expect(await run(["help", ...words])).toEqual(help);
    expect(help).toMatchObject({ exit: 0, stderr: "" });
    expect(command.description).toBeDefined();
    expect(command.example).toBeDefined();
    if (!["completion", "version"].includes(command.name)) expect(command.exitCodes).toBeDefined();
    const texts = [command.description ?? "", ...exampleLines(command), ...Object.values(command.exitCodes ?? {})];
    const squeezed = (text: string): string => text.replace(/\s+/g, "");
    for (const text of texts) expect(squeezed(help.stdout)).toContain(squeezed(text));
    expect(help.stdout).toMatch(/^Exit codes:\n {2}0 [^]*^ {2}128 /m);
    const lines = help.stdout.split("\n").filter((line) => !exampleLines(command).includes(line.trim()));
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    const described = JSON.parse((await run(["help", ...words, "-w", "json"])).stdout) as unknown;
    expect(described).toMatchObject({ command: pathName(path), formats });
  });

  test("its examples are valid command lines", async () => {
    const results = await Promise.all(examplesOf(command).map((args) => run(args, inertProgram)));
    expect(results.map(({ stderr }) => stderr).join("")).toBe("");
    expect(results.some(({ stdout }) => stdout.startsWith(`${command.name} `))).toBe(true);
  });

  test("a bad flag exits with 128", async () => {
    const typed = flags.filter(({ type }) => type !== "string" && type !== "list");
    for (const bad of ["--no-such-flag", "-Z", "--write-out", "-w=xml", ...typed.map(({ name }) => `--${name}=x`)]) {
      expect(await run([...example, bad], inertProgram), bad).toMatchObject({ exit: 128, stdout: "" });
    }
  });

  test("surplus arguments are rejected", async () => {
    // The invalid endpoint and the missing directory keep a command harmless that accepts them by mistake.
    const required = (command.requiredFlags ?? []).map((name) => `--${name}=/nonexistent/quorate`);
    const surplus = ["a", "b", "c"].map((name) => `/nonexistent/${name}`);
    const result = await run([...words, ...required, ...surplus, "--endpoints=:", "--command-timeout=1ms"]);
    expect(result).toMatchObject({ exit: command.completes === "command" ? 2 : 128, stdout: "" });
  });

  test("help, completion and errors name the formats that it accepts, json among them", async () => {
    expect(formats).toContain("json");
    expect(await complete(...words, "-w", "")).toEqual(formats);
    const list = formats.join(", ");
    expect((await run([...words, "-h"])).stdout.replace(/\s+/g, " ")).toContain(`output format: ${list} (`);
    expect((await run([...example, "-w", "xml"], inertProgram)).stderr).toContain(`one of ${list}, not`);
    for (const format of formats) {
      expect((await run([...example, "-w", format], inertProgram)).stdout).toBe(`${command.name} ${format}`);
    }
    expect(await run([...example, "-w", "protobuf"], inertProgram)).toMatchObject(
      command.ignoresOtherFormats === true ? { exit: 0, stdout: `${command.name} simple` } : { exit: 4 },
    );
  });

  test("completion offers it, its flags, their choices, and paths for file flags", async () => {
    expect(await complete(...words.slice(0, -1), "")).toContain(command.name);
    expect(await complete("help", ...words.slice(0, -1), "")).toContain(command.name);
    expect(await complete(...words, "--")).toEqual(flags.map(({ name }) => `--${name}`));
    for (const { name, choices = [], completes } of flags.filter(({ type }) => type !== "bool")) {
      const expected = completes === undefined ? choices : [`:${completes}`];
      expect(await complete(...words, `--${name}`, ""), name).toEqual(expected);
      expect(await complete(...words, `--${name}=`), name).toEqual(expected);
    }
    const pathFlags = flags.filter(({ name }) => /(^|-)(file|dir|cert|cacert|bundle|snapshot|from)$/.test(name));
    expect(pathFlags.filter(({ completes }) => completes === undefined).map(({ name }) => name)).toEqual([]);
  });
});

test.each([
  ["doctr", "doctor"],
  ["doc", "doctor"],
  ["backup sav3 --dir x", "save"],
  ["help backup lst", "list"],
  ["--endpoints x tpo", "top"],
])("the unknown command in '%s' exits with 2 and suggests %s", async (line, suggestion) => {
  const { exit, stdout, stderr } = await run(line.split(" "));
  expect({ exit, stdout }).toEqual({ exit: 2, stdout: "" });
  expect(stderr).toContain(`\t${suggestion}\n`);
});

test.each(["", "-h", "-help", "help"])("'quorate %s' prints the help", async (word) => {
  expect(await run(word === "" ? [] : [word])).toEqual(await run(["--help"]));
});

test("the version has three spellings and a JSON form", async () => {
  const { stdout } = await run(["--version"]);
  for (const word of ["version", "-version"]) expect((await run([word])).stdout).toBe(stdout);
  const { quorate, etcd } = JSON.parse((await run(["version", "-w", "json"])).stdout) as Record<string, string>;
  expect(stdout).toContain(`quorate Version: ${quorate}\netcd Version: ${etcd}\n`);
});

test.each([
  ["json", "json"],
  ["table", "simple"],
])("ETCDCTL_WRITE_OUT=%s selects %s", async (value, format) => {
  expect((await run(["top"], inertProgram, { ETCDCTL_WRITE_OUT: value })).stdout).toBe(`top ${format}`);
});

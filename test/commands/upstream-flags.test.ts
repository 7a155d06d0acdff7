/**
 * etcdctl and etcdutl have exactly the commands and flags of upstream 3.6 and 3.7. test/fixtures/commands lists the
 * names and shorthands that upstream's help shows.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type Command, findCommand, shownCommands, shownFlags } from "../../src/cli/shared/command.ts";
import { helpText } from "../../src/cli/shared/usage.ts";
import { program as etcdctl } from "../../src/cli/etcdctl/program.ts";
import { program as etcdutl } from "../../src/cli/etcdutl/program.ts";
import { everyNth } from "../support/counts.ts";
import { program, runSync } from "../support/process.ts";

const programs = { etcdctl, etcdutl } as const;
const names = ["etcdctl", "etcdutl"] as const;

/** The recorded flags, as `name` or `name/shorthand`, by command path. */
function recordedFlags(name: string): Record<string, string[]> {
  const path = join(import.meta.dirname, "../fixtures", "commands", `${name}.json`);
  return JSON.parse(readFileSync(path, "utf8")) as Record<string, string[]>;
}

function flagsOfTree(command: Command, path: string, found: Record<string, string[]>): Record<string, string[]> {
  const flags = shownFlags(command);
  found[path] = flags.map(({ name, shorthand }) => (shorthand === undefined ? name : `${name}/${shorthand}`)).sort();
  for (const child of shownCommands(command)) {
    flagsOfTree(child, path === "" ? child.name : `${path} ${child.name}`, found);
  }
  return found;
}

test.each(names)("the command tree of %s matches upstream", (name) => {
  const expected = recordedFlags(name);
  const found = flagsOfTree(programs[name].root, "", {});
  // The shells of `completion` are subcommands upstream, and arguments in quorate.
  for (const path of Object.keys(expected)) if (path.startsWith("completion ")) delete expected[path];
  expect(found).toEqual(expected);
});

test.each(names)("the help of every command of %s shows its flags", (name) => {
  for (const [path, flags] of Object.entries(recordedFlags(name))) {
    const help = helpText(programs[name], findCommand(programs[name].root, path.split(" ")).path);
    for (const flag of flags) {
      const [long, short] = flag.split("/");
      expect(help, path).toMatch(new RegExp(`^ +${short === undefined ? "" : `-${short}, `}--${long}\\b`, "m"));
    }
  }
});

test.each(names)("the built %s prints the same help", (name) => {
  const { path } = findCommand(programs[name].root, ["snapshot"]);
  const { stdout } = runSync(program(name), ["snapshot", "--help"]);
  expect(stdout).toContain(helpText(programs[name], path).trim());
});

test("an unknown command gets suggestions, in upstream's order", () => {
  const { code, stderr } = runSync(program("etcdctl"), ["set", "a", "b"]);
  expect(code).toBe(1);
  expect(stderr).toContain("Did you mean this?\n\tget\n\tput\n\tdel\n\tuser\n");
});

test("etcdctl 3.5's removed snapshot commands are found only by their full name", () => {
  for (const word of ["restore", "status"]) {
    expect(findCommand(etcdctl.root, ["snapshot", word]).path.at(-1)?.name).toBe(word);
    expect(findCommand(etcdctl.root, ["snapshot", word.slice(0, -1)]).path.at(-1)?.name).toBe("snapshot");
  }
  expect(findCommand(etcdctl.root, ["snapshot", "s"]).path.at(-1)?.name).toBe("save");
});

const completions: readonly [line: string, ...candidates: string[]][] = [
  ["etcdctl ", "alarm", "watch"],
  ["etcdctl snap", "snapshot"],
  ["etcdctl member ", "add", "list", "promote", "remove", "update"],
  ["etcdctl --endpoints=http://127.0.0.1:2379 lease g", "grant"],
  ["etcdctl --endpoints 127.0.0.1:2379 get --pre", "--prefix"],
  ["etcdctl snapshot ", "save"],
  ["etcdutl snapshot restore --bump", "--bump-revision"],
  ["etcdutl -w json hash", "hashkv"],
  ["etcdctl get -w ", "fields", "json", "protobuf", "simple", "table"],
  ["etcdctl get --order D", "DESCEND"],
];

/** Completion also works for an alias set up with `alias e=etcdctl; complete -F __start_etcdctl e`. */
const withAlias = completions.map(
  ([line, ...candidates]) => [line.replace(/^etcd(ctl|utl)/, "e"), line, ...candidates] as const,
);

test.each(
  everyNth(3, [...completions.map(([line, ...candidates]) => [line, line, ...candidates] as const), ...withAlias]),
)("bash completes %j", (typed, line, ...candidates) => {
  const [name] = line.split(" ");
  const script = `
    PATH=${join(program("etcdctl"), "..")}:$PATH
    source <(${name} completion bash)
    COMP_LINE="$1"; COMP_POINT=\${#COMP_LINE}
    eval "$(complete -p ${name} | sed 's/.*-F \\([^ ]*\\).*/\\1/')"
    printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout, stderr } = runSync("bash", ["--norc", "--noprofile", "-c", script, "bash", typed]);
  expect(stderr).toBe("");
  const found = stdout.trim().split("\n");
  expect(found).toEqual(expect.arrayContaining(candidates));
  expect(found).not.toContain("restore");
  const partial = line.slice(line.lastIndexOf(" ") + 1);
  for (const word of found) expect(word.startsWith(partial), word).toBe(true);
});

test("__complete and the bash function name are compatible with upstream's completion scripts", () => {
  const complete = (...words: string[]) => runSync(program("etcdctl"), ["__complete", ...words]).stdout;
  expect(complete("get", "--pre")).toBe("--prefix\tGet keys with matching prefix\n:4\n");
  expect(complete("get", "--write-out=t")).toBe("table\n:0\n");
  expect(complete("get", "--cacert", "")).toBe(":0\n");
  expect(complete("get", "")).toBe(":0\n");
  expect(runSync(program("etcdctl"), ["__completeNoDesc", "get", "--pre"]).stdout).toBe("--prefix\n:4\n");
  expect(complete("--")).toContain("--endpoints\t");
  expect(complete("xx")).toBe(":4\n");
  expect(runSync(program("etcdctl"), ["completion", "bash"]).stdout).toContain("\n__start_etcdctl() {\n");
});

test.each(["zsh", "fish", "powershell"])(
  "generates a completion script for %s, and rejects an unknown shell",
  (shell) => {
    for (const name of names) {
      expect(runSync(program(name), ["completion", shell]).stdout).toContain(`${name} __complete`.slice(-10));
      expect(runSync(program(name), ["completion", "ksh"])).toMatchObject({ code: 1 });
    }
  },
);

/** The scripts of `quorate completion` and `etcdctl completion` in real shells. `.ci/install-tools shells` installs zsh and fish. */
import { spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { externalProgram, program, removeFolder, runSync, temporaryFolder } from "../support/process.ts";

/** What is typed after `quorate`, and the line after Tab. */
const quorateCases = [
  ["doc", "doctor"],
  ["backup veri", "backup verify"],
  ["help member rep", "help member replace"],
  ["--endpoints=127.0.0.1:1 top --wind", "--endpoints=127.0.0.1:1 top --window"],
  ["top --by wat", "top --by watchers"],
  ["get -w y", "get -w yaml"],
  ["top --sort=by", "top --sort=bytes"],
  ["top --cacert sam", "top --cacert sample.crt"],
  ["top --cacert=sam", "top --cacert=sample.crt"],
  ["local-cluster --data-dir s", "local-cluster --data-dir store/"],
  ["top --window sam", "top --window sam"],
];
const etcdctlCases = [
  ["snap", "snapshot"],
  ["--endpoints=127.0.0.1:1 get --prefi", "--endpoints=127.0.0.1:1 get --prefix"],
  ["get --write-out=t", "get --write-out=table"],
  ["get --cacert sam", "get --cacert sample.crt"],
  ["snapshot save sam", "snapshot save sample.crt"],
  ["member sam", "member sam"],
];
const programs = [
  ["quorate", quorateCases],
  ["etcdctl", etcdctlCases],
] as const;
const expectedOf = (cases: string[][]): string[] => cases.map(([, completed]) => completed.replace(/\/$/, ""));
const [zsh, fish] = [externalProgram("zsh"), externalProgram("fish")];

let folder: string;
let env: Record<string, string>;

beforeAll(() => {
  folder = temporaryFolder();
  writeFileSync(join(folder, "sample.crt"), "");
  mkdirSync(join(folder, "store"));
  env = { PATH: dirname(program("quorate")) + delimiter + process.env["PATH"], HOME: folder, TERM: "vt100" };
});

afterAll(() => removeFolder(folder));

/** Types each case and Tab into an interactive shell, then turns the line into an `echo` command. */
async function typeInto(shell: string, setup: string, name: string, cases: string[][]): Promise<string[]> {
  const child = spawn("script", ["-qec", shell, "/dev/null"], { cwd: folder, env });
  onTestFinished(() => void child.kill());
  let screen = "";
  child.stdout.on("data", (chunk: Buffer) => (screen += chunk.toString()));
  const run = async (keys: string, id: number): Promise<string> => {
    child.stdin.write(`${keys}\x01echo "<"${id}">" \n`);
    const pattern = new RegExp(`<${id}> ?(.*?)\r\n[^]*ready> `);
    await eventually(`the shell has run ${keys}`, () => pattern.test(screen));
    return pattern.exec(screen)?.[1] ?? "";
  };
  child.stdin.write(`${setup}; PS1='rea''dy> '\n`);
  await eventually("the shell has loaded the script", () => screen.includes("ready> "));
  const lines: string[] = [];
  for (const [index, [typed]] of cases.entries()) lines.push(await run(`${name} ${typed}\t`, index));
  child.stdin.end("exit\n");
  return lines.map((line) => line.replace(`${name} `, "").replace(/\/$/, ""));
}

test.each(programs)("%s in bash", async (name, cases) => {
  expect(await typeInto("bash --norc", `source <(${name} completion bash)`, name, cases)).toEqual(expectedOf(cases));
});

test.skipIf(zsh === undefined).each(programs)("%s in zsh, with the script in fpath", async (name, cases) => {
  const setup = `${name} completion zsh > _${name}; fpath+=($PWD); autoload -U compinit; compinit -u -D; bindkey -e`;
  expect(await typeInto(`'${zsh}' -f`, setup, name, cases)).toEqual(expectedOf(cases));
});

test.skipIf(fish === undefined).each(programs)("%s in fish", (name, cases) => {
  const queries = cases.map(([typed]) => `echo (complete -C '${name} ${typed}' | string replace -r '\\t.*' '')`);
  const script = [`${name} completion fish | source`, ...queries].join("\n");
  const { stdout, stderr } = runSync(fish ?? "", ["-c", script], { env, cwd: folder });
  expect(stderr).toBe("");
  const candidates = cases.map(([typed, completed]) => (typed === completed ? "" : completed.split(" ").at(-1)));
  expect(stdout.split("\n").slice(0, -1)).toEqual(candidates);
});

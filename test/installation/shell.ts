/** A user's shell: commands as the documentation prints them, in a fresh clone, optionally in a private network. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { eventually } from "../support/eventually.ts";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";

/** A command may include an install and a build. */
const limitMs = 900_000;

/** Network namespaces and buildah need root. CI must fail instead of skipping those tests. */
export const lacksRoot = process.env["CI"] === undefined && (process.platform !== "linux" || process.getuid?.() !== 0);

export interface Example {
  readonly command: string;
  /** Empty if the page shows none. */
  readonly output: string;
}

/** The `$ command` lines in the page's console blocks, under the headings that `isWanted` accepts. Indented lines continue a command. */
export function examplesOf(page: string, isWanted: (heading: string) => boolean): Example[] {
  const examples = readFileSync(join(root, page), "utf8")
    .split(/^## /m)
    .filter((section) => isWanted(section.split("\n", 1)[0]))
    .flatMap((section) => Array.from(section.matchAll(/^```console\n([^]*?)^```$/gm), ([, block]) => block))
    .flatMap((block) => block.split(/^\$ /m).slice(1))
    .map((text) => {
      const end = text.search(/\n(?! )/);
      return { command: text.slice(0, end).replace(/\s+# .*/, ""), output: text.slice(end).trim() };
    });
  if (examples.length === 0) throw new Error(`${page} has no such examples`);
  return examples;
}

export interface Job {
  readonly child: ChildProcess;
  /** Resolves with the exit code once every process of the job has closed its output. */
  readonly ended: Promise<unknown>;
  readonly output: () => string;
}

export class Shell implements AsyncDisposable {
  readonly home = temporaryFolder();
  /** A clone of HEAD: uncommitted changes are not tested. */
  readonly clone = join(this.home, "quorate");
  readonly globalBin = join(this.home, "global", "bin");
  readonly env: NodeJS.ProcessEnv;
  readonly #jobs = new Set<Job>();
  #prefix: string[] = [];

  constructor() {
    chmodSync(this.home, 0o755);
    // Without what the enclosing `npm run` and vitest have added.
    const added = /^(npm_(?!config_(registry|cache|cafile|globalconfig)$)|ETCD|VITEST|NODE_ENV$)/;
    const path = (process.env["PATH"] ?? "").split(delimiter).filter((folder) => !folder.endsWith("node_modules/.bin"));
    this.env = {
      ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !added.test(name))),
      PATH: [this.globalBin, ...path].join(delimiter),
      npm_config_prefix: join(this.home, "global"),
      npm_config_prefer_offline: "true",
      npm_config_audit: "false",
      npm_config_update_notifier: "false",
    };
    this.run(`git clone --quiet "${root}" quorate`, this.home);
  }

  /** @returns standard output. @throws {Error} unless the exit code is 0. */
  run(command: string, cwd = this.clone): string {
    const [program, ...args] = [...this.#prefix, "bash", "-ec", command];
    const { status, stdout, stderr, error } = spawnSync(program, args, {
      cwd,
      env: this.env,
      encoding: "utf8",
      timeout: limitMs,
    });
    if (status !== 0) throw new Error(`${command}: exit code ${status}\n${stdout}${stderr}`, { cause: error });
    return stdout;
  }

  /** Starts a command in the background and waits for its output to match `ready`. */
  async start(command: string, ready: RegExp, cwd = this.clone): Promise<Job> {
    const [program, ...args] = [...this.#prefix, "bash", "-c", `exec ${command} 2>&1`];
    const child = spawn(program, args, { cwd, env: this.env, detached: true });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => (output += chunk.toString()));
    const job = { child, ended: once(child, "close").then(() => child.exitCode), output: () => output };
    this.#jobs.add(job);
    child.once("close", () => this.#jobs.delete(job));
    await eventually(`${command} is ready`, () => ready.test(output) || !this.#jobs.has(job), { limitMs });
    if (!ready.test(output)) throw new Error(`${command} exited:\n${output}`);
    return job;
  }

  /** Later commands run in their own network namespace, where default ports are free and npm has only its cache. */
  async isolateNetwork(): Promise<void> {
    const { child } = await this.start(
      "unshare --net sh -c 'ip link set lo up && echo isolated && exec cat'",
      /^isolated/,
    );
    this.#prefix = ["nsenter", "--net", `--target=${child.pid}`];
    this.env["npm_config_offline"] = "true";
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child, ended } of this.#jobs) {
      // The job's process group, as with Ctrl-C.
      if (child.pid !== undefined) process.kill(-child.pid, "SIGTERM");
      await ended;
    }
    removeFolder(this.home);
  }
}

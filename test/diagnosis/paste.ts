/** Pastes the commands of a finding into a shell. Programs that would change this machine are replaced by stand-ins. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import type { CheckName, Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { program, runAsync } from "../support/process.ts";

const replacedPrograms = ["systemctl", "journalctl", "timedatectl", "renice", "crictl", "kubeadm", "vmstat"];

export class PasteShell {
  /** The working directory of the commands. */
  readonly folder: string;
  readonly #calls: string;

  constructor(parent: string) {
    this.folder = join(parent, "shell");
    this.#calls = join(this.folder, "calls");
    mkdirSync(join(this.folder, "bin"), { recursive: true });
    for (const name of replacedPrograms) this.standIn(name, "");
  }

  /** Replaces a program with one that records its arguments and runs `script`. */
  standIn(name: string, script: string): void {
    const text = `#!/bin/sh\necho "${name} $*" >>'${this.#calls}'\n${script}\n`;
    writeFileSync(join(this.folder, "bin", name), text, { mode: 0o755 });
  }

  /** Expects every command to succeed. @returns their output, and the calls of stand-ins. */
  async run(
    commands: readonly string[],
    env: Record<string, string> = {},
  ): Promise<{ output: string; calls: string[] }> {
    expect(commands).not.toEqual([]);
    rmSync(this.#calls, { force: true });
    const PATH = [join(this.folder, "bin"), dirname(program("quorate")), process.env["PATH"]].join(":");
    let output = "";
    for (const command of commands) {
      const result = await runAsync("bash", ["-c", `cd "$0" || exit; ${command}`, this.folder], { ...env, PATH });
      expect(result.code, `${command}\n${result.stdout}${result.stderr}`).toBe(0);
      output += result.stdout;
    }
    return { output, calls: existsSync(this.#calls) ? readFileSync(this.#calls, "utf8").trim().split("\n") : [] };
  }

  /** Runs the commands of all findings of one check. */
  paste({ findings }: Diagnosis, check: CheckName, env?: Record<string, string>): ReturnType<PasteShell["run"]> {
    const commands = findings.filter((finding) => finding.check === check).flatMap((finding) => finding.commands);
    return this.run(commands, env);
  }
}

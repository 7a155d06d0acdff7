/** A control group with a memory limit, which also covers the kernel's cache of the member's files. Needs root. */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import type { Contender } from "../servers.ts";
import { UsageError } from "../usage-error.ts";

const version1 = "/sys/fs/cgroup/memory";

export class MemoryLimit {
  readonly #group: string;

  constructor(name: string, bytes: number) {
    const isVersion1 = existsSync(join(version1, "memory.limit_in_bytes"));
    this.#group = join(isVersion1 ? version1 : "/sys/fs/cgroup", `quorate-bench-${process.pid}-${name}`);
    try {
      mkdirSync(this.#group);
      writeFileSync(join(this.#group, isVersion1 ? "memory.limit_in_bytes" : "memory.max"), String(bytes), {
        flag: "r+",
      });
    } catch (error) {
      this.remove();
      throw new UsageError(`cannot create a memory cgroup (${messageOf(error)}); run as root, or with --memory-mib 0`);
    }
  }

  applyTo(contender: Contender): Contender {
    const args = ['echo $$ > "$0/cgroup.procs" && exec "$@"', this.#group, contender.command, ...contender.args];
    return { ...contender, command: "sh", args: ["-c", ...args] };
  }

  /** Its process must have exited. */
  remove(): void {
    if (existsSync(this.#group)) rmdirSync(this.#group);
  }
}

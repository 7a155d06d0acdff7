/**
 * A PostgreSQL connection that reconnects, in one long-lived process. Starting psql for each statement would block the
 * event loop, which also relays the members' peer traffic.
 */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { toolFolder } from "./install-programs.ts";

export class SqlClient {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #responses: AsyncIterator<string, undefined>;

  constructor(port: number) {
    const args = [
      join(import.meta.dirname, "sql-client.py"),
      `host=127.0.0.1 port=${port} user=postgres connect_timeout=10`,
    ];
    this.#child = spawn(join(toolFolder("patroni"), "bin/python"), args, { stdio: ["pipe", "pipe", "inherit"] });
    this.#responses = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
  }

  /** @returns the first column. @throws if the statement fails. */
  async query(statement: string): Promise<string[]> {
    this.#child.stdin.write(`${statement}\n`);
    const { value } = await this.#responses.next();
    if (value === undefined) throw new Error("the SQL client has exited");
    const response = JSON.parse(value) as { rows: string[] } | { error: string };
    if ("error" in response) throw new Error(response.error);
    return response.rows;
  }

  close(): void {
    this.#child.kill("SIGKILL");
  }
}

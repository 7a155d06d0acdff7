/** One member with or without a continuous backup, and the commands and objects that the tests of `changes` and `revert` share. */
import { join } from "node:path";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { closeClients } from "../../src/cli/etcdctl/connect.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { bytes, connect, put } from "../support/client.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

export interface ChangeJson {
  readonly key: string;
  readonly type: string;
  readonly kind?: string;
  readonly name?: string;
  readonly revision: number | null;
  readonly time: string | null;
  readonly managers: readonly (string | null)[];
  readonly topOwner?: { readonly kind: string; readonly name: string };
  readonly writes: readonly { readonly revision: number | null; readonly diff?: string }[];
}

export interface ChangesJson {
  readonly changes: readonly ChangeJson[];
  readonly hidden: Readonly<Record<string, number>>;
  readonly gaps: readonly { readonly from: number; readonly to: number }[];
}

export interface RevertJson {
  readonly steps: readonly { readonly key: string; readonly action: string; readonly isDone: boolean }[];
  readonly skipped: readonly { readonly key: string; readonly reason: string }[];
  readonly left: readonly string[];
  readonly commands: readonly string[];
  readonly directory?: string;
  readonly undo?: string;
}

export interface Result {
  readonly exit: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class Member implements AsyncDisposable {
  readonly folder: string;
  readonly repository: string;
  readonly server: ServerProcess;
  readonly client: Client;

  private constructor(folder: string, server: ServerProcess) {
    this.folder = folder;
    this.repository = join(folder, "repository");
    this.server = server;
    this.client = connect(server.endpoint);
  }

  static async start(hasBackup: boolean, ...flags: string[]): Promise<Member> {
    const folder = temporaryFolder();
    const backup = [`--quorate-backup-url=${join(folder, "repository")}`, "--quorate-backup-interval=100ms"];
    const args = hasBackup ? [...backup, ...flags] : flags;
    const member = new Member(folder, await ServerProcess.start({ dataDir: join(folder, "data"), args }));
    if (hasBackup) await member.backUp();
    return member;
  }

  async quorate(...args: string[]): Promise<Result> {
    const connection = [`--endpoints=${this.server.endpoint}`, "--command-timeout=60s"];
    const { exit, stdout, stderr } = await runInProcess(program, [...args, ...connection]);
    closeClients();
    return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
  }

  /** @throws if the exit code is another. */
  async json<Report>(exit: number, ...args: string[]): Promise<Report> {
    const result = await this.quorate(...args, "-w", "json");
    if (result.exit !== exit) throw new Error(`exit code ${result.exit}:\n${result.stderr}${result.stdout}`);
    return JSON.parse(result.stdout) as Report;
  }

  /** Writes a key outside the tests' prefixes. @returns its revision. */
  mark(): Promise<number> {
    return put(this.client, "marker", "");
  }

  async remove(key: string): Promise<number> {
    return Number((await this.client.call(methods.deleteRange, { key: bytes(key) })).header?.revision);
  }

  /** @returns a revision that is restorable now. */
  async backUp(): Promise<number> {
    const revision = await this.mark();
    await eventually("the backup has caught up", async () => {
      const metrics = new Metrics(await (await fetch(`${this.server.endpoint}/metrics`)).text());
      return (metrics.value("quorate_backup_window_end_revision") ?? 0) >= revision;
    });
    return revision;
  }

  async compact(): Promise<void> {
    await this.client.call(methods.compact, { revision: BigInt(await this.mark()), physical: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    await this.server.kill();
    removeFolder(this.folder);
  }
}

let second = 0;

interface ObjectOptions {
  readonly manager?: string;
  readonly owner?: readonly [kind: string, name: string];
  readonly metadata?: object;
  readonly [field: string]: unknown;
}

/** An object in the namespace `shop`, as an API server stores it in JSON after a write of `manager`. */
export function storedObject(kind: string, name: string, options: ObjectOptions = {}): string {
  const { manager = "helm", owner, metadata, ...fields } = options;
  const time = new Date(Date.UTC(2100, 0) + 1000 * second++).toISOString().replace(".000", "");
  const ownerReferences = owner && [
    { apiVersion: "v1", kind: owner[0], name: owner[1], uid: owner.join("-"), controller: true },
  ];
  const managedFields = [{ manager, operation: "Update", apiVersion: "v1", time, fieldsV1: { "f:data": {} } }];
  return JSON.stringify({
    apiVersion: "v1",
    kind,
    metadata: { name, namespace: "shop", uid: `${kind}-${name}`, ownerReferences, managedFields, ...metadata },
    ...fields,
  });
}

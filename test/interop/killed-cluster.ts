/** Kills a cluster under load, and starts the members that `quorate recover` creates from its directories. */
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs, runSync, ServerProcess } from "../support/process.ts";

export interface NewMember {
  readonly name: string;
  readonly dataDir: string;
  readonly start: string;
  readonly copy?: string;
}

export interface Report {
  readonly clusterId: string;
  readonly newMembers: readonly NewMember[];
}

/** The parent of the data directories, and the servers that the test must kill when it ends. */
export interface Workspace {
  readonly folder: string;
  readonly servers: ServerProcess[];
}

/**
 * Starts three members and kills them under load.
 *
 * @param flagsOf - additional flags of a member.
 * @returns the acknowledged keys.
 */
export async function killUnderLoad(
  { folder, servers }: Workspace,
  commands: readonly string[],
  flagsOf: (name: string) => readonly string[] = () => [],
): Promise<readonly string[]> {
  const cluster = await TestCluster.plan(commands.length, { folder, flags: ["--snapshot-count=300"] });
  const members = cluster.members.map((member, at) =>
    cluster.launch(member, { command: commands[at], flags: flagsOf(member.name) }),
  );
  servers.push(...members);
  await Promise.all(members.map((member) => member.waitUntilReady()));
  const acknowledged: string[] = [];
  const writing = withClient(members[0].endpoint, async (client) => {
    await client.call(methods.leaseGrant, { ID: 7n, TTL: 3_600n }, { timeoutMs: defaultTimeoutMs });
    const work = async (_: unknown, worker: number): Promise<void> => {
      for (let number = 0; ; number++) {
        await put(client, `key-${worker}-${number}`, "stored");
        acknowledged.push(`key-${worker}-${number}`);
      }
    };
    await Promise.all(Array.from({ length: 10 }, work));
  }).catch(() => undefined);
  await eventually("1,000 writes are acknowledged", () => expect(acknowledged.length).toBeGreaterThan(1_000));
  await Promise.all(members.map((member) => member.kill()));
  await writing;
  return acknowledged;
}

/** Runs the start command that `recover` printed, with `command` as the binary and, if given, another `dataDir`. */
export function startPrinted(
  { servers }: Workspace,
  { start, dataDir }: Pick<NewMember, "start"> & { readonly dataDir?: string | undefined },
  command: string,
): ServerProcess {
  const words = runSync("sh", ["-c", `printf '%s\\n' ${start}`])
    .stdout.trim()
    .split("\n");
  const flags = words
    .slice(1)
    .map((flag) => (dataDir !== undefined && flag.startsWith("--data-dir=") ? `--data-dir=${dataDir}` : flag));
  const urlOf = (name: string): string => flags.find((flag) => flag.startsWith(`--${name}=`))!.split("=")[1];
  const port = Number(new URL(urlOf("listen-client-urls")).port);
  const server = ServerProcess.spawn({ command, flags, env: {}, port, peerUrl: urlOf("listen-peer-urls") });
  servers.push(server);
  return server;
}

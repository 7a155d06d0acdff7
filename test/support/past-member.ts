/** A member whose history a test writes in a short notation, and reads with `quorate`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { onTestFinished } from "vitest";
import { closeClients } from "../../src/cli/etcdctl/connect.ts";
import { program as etcdctl } from "../../src/cli/etcdctl/program.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect, put } from "./client.ts";
import { runInProcess } from "./command-line.ts";
import { eventually } from "./eventually.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "./process.ts";

interface Ports {
  readonly client: number;
  readonly peer: number;
}

const portsOf = ({ port, peerUrl }: ServerProcess): Ports => ({ client: port, peer: Number(new URL(peerUrl).port) });

export async function startPastMember(flagsOf: (repository: string) => string[] = () => [], ports?: Ports) {
  const folder = temporaryFolder();
  const repository = join(folder, "repository");
  let server = await ServerProcess.start({
    dataDir: join(folder, "data"),
    args: flagsOf(repository),
    ...(ports && { ports }),
  });
  const client = connect(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.kill();
    removeFolder(folder);
  });
  const flags = [`--endpoints=${server.endpoint}`];
  const quorate = async (...args: string[]) => {
    const connection = args[0] === "restore" ? [] : flags;
    const { exit, stdout, stderr } = await runInProcess(program, [...args, ...connection]).finally(closeClients);
    return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
  };
  let revision = 1;
  /** `KEY=VALUE` puts below `/c/`, and `-KEY` deletes there. `save` adds a snapshot to the repository. @returns the revision. */
  const play = async (steps: string): Promise<number> => {
    for (const step of steps.split(" ")) {
      const [key, value] = step.split("=");
      if (step === "save") await quorate("backup", "save", `--dir=${repository}`);
      else if (step === "compact") await client.call(methods.compact, { revision: BigInt(revision), physical: true });
      else if (value !== undefined) revision = await put(client, `/c/${key}`, value);
      else
        revision = Number(
          (await client.call(methods.deleteRange, { key: bytes(`/c/${key.slice(1)}`) })).header?.revision,
        );
    }
    return revision;
  };
  const metric = async (name: string): Promise<number> =>
    Number(new RegExp(`^${name} (\\S+)`, "m").exec(await (await fetch(`${server.endpoint}/metrics`)).text())?.[1]);
  return {
    folder,
    repository,
    kill: () => server.kill(),
    restart: async (args = flagsOf(repository)): Promise<void> => {
      await server.kill();
      server = await ServerProcess.start({ dataDir: join(folder, "data"), args, ports: portsOf(server) });
    },
    client,
    quorate,
    play,
    metric,
    backedUp: () =>
      eventually(
        "the backup has caught up",
        async () => (await metric("quorate_backup_window_end_revision")) >= revision,
      ),
    /** Plays the steps, and returns the file of `etcdctl snapshot save`. */
    snapshot: async (steps: string): Promise<Buffer> => {
      await play(steps);
      const path = join(folder, "saved.db");
      await runInProcess(etcdctl, ["snapshot", "save", path, ...flags]).finally(closeClients);
      return readFileSync(path);
    },
    /** Replaces the member with an empty one that has the same IDs. */
    reinstall: async () => {
      await server.kill();
      return startPastMember(flagsOf, portsOf(server));
    },
  };
}

const continuous = (url: string): string[] => [`--quorate-backup-url=${url}`, "--quorate-backup-interval=100ms"];
export type Member = Awaited<ReturnType<typeof startPastMember>>;

export async function startContinuous(...flags: string[]): Promise<Member> {
  const member = await startPastMember((url) => [...continuous(url), ...flags]);
  await member.backedUp();
  return member;
}

/** A time that no write shares. */
export async function moment(): Promise<number> {
  await delay(5);
  const timeMs = Date.now();
  await delay(5);
  return timeMs;
}

/**
 * Power failures of the built server. Its recorded writes, fsyncs and renames are truncated at many points, and
 * unsynced sectors and directory entries are dropped. quorate and upstream etcd must each start on the result with
 * every acknowledged write.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { SeededRandom } from "../../../src/platform/virtual/random.ts";
import { bytes, put, withClient } from "../../support/client.ts";
import {
  freePorts,
  defaultTimeoutMs,
  type Ports,
  program,
  removeFolder,
  ServerProcess,
  temporaryFolder,
} from "../../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "../upstream-etcd.ts";
import { differences, dropUnsynced, type OmittedSyncs, replay, writeImage } from "./crash-image.ts";
import { Recorder, type TraceEvent } from "./trace.ts";
import { memberFlags, runWorkload, valueOf } from "./workload.ts";

const canRun =
  process.platform === "linux" && upstreamEtcd("3.6") !== undefined && spawnSync("cc", ["--version"]).status === 0;
const seed = Number(process.env["QUORATE_SEED"] ?? 0);

interface Crash {
  /** The number of events before the power fails. */
  readonly at: number;
  /** Decides which unsynced changes survive. Undefined: none do. */
  readonly seed?: number;
  readonly omitted?: OmittedSyncs;
}

describe.runIf(canRun)(titleFor("3.6", "power loss"), () => {
  let folder: string;
  let root: string;
  let ports: Ports;
  let events: TraceEvent[];

  beforeAll(async () => {
    folder = realpathSync(temporaryFolder());
    root = join(folder, "recorded");
    mkdirSync(root);
    const [client, peer] = await freePorts(2);
    ports = { client, peer };
    const recorder = new Recorder(folder, root);
    await runWorkload(recorder, join(root, "data"), ports);
    events = recorder.read();
  });
  afterAll(() => removeFolder(folder));

  /** The positions right after the matching events of a phase. */
  function after(phase: string, matches: (event: TraceEvent) => boolean): number[] {
    let current = "";
    return events.flatMap((event, at) => {
      if (event.kind === "phase") current = event.name;
      return current === phase && matches(event) ? [at + 1] : [];
    });
  }

  /** Starts each program on its own copy of the image. @returns a description of each failure. */
  async function failuresOf(crash: Crash, commands: readonly string[]): Promise<string[]> {
    const before = events.slice(0, crash.at);
    const drive = replay(before, crash.seed ?? 0, crash.omitted);
    if (crash.seed === undefined) dropUnsynced(drive.root);
    drive.crash();
    const failures: string[] = [];
    const states = new Set<string>();
    for (const command of commands) {
      const image = join(folder, "image");
      writeImage(drive.root, image);
      const server = await ServerProcess.launch({ command, dataDir: join(image, "data"), ports, args: memberFlags });
      try {
        const stored = await storedKeys(server);
        states.add(JSON.stringify([...stored]));
        const lost = before.filter((event) => event.kind === "ack" && stored.get(event.key) !== event.revision);
        if (lost.length > 0) throw new Error(`lost ${lost.length} acknowledged writes`);
      } catch (error) {
        failures.push(`${command} at ${JSON.stringify(crash)}: ${String(error)}`);
      } finally {
        await server.kill();
        removeFolder(image);
      }
    }
    return states.size > 1
      ? [...failures, `the programs recover different keys at ${JSON.stringify(crash)}`]
      : failures;
  }

  test("the trace explains every byte of the data directory", () => {
    expect(differences(replay(events, 0).root, root)).toEqual([]);
  });

  test.each([
    { phase: "bootstrap", renamed: /\.wal$/, samples: 4 },
    { phase: "writes", renamed: undefined, samples: 12 },
    { phase: "compaction and defragmentation", renamed: /\/db$/, samples: 5 },
    { phase: "offline defragmentation", renamed: /\/db$/, samples: 1 },
    { phase: "restart", renamed: undefined, samples: 3 },
    { phase: "segment cut", renamed: /\.wal$/, samples: 0 },
  ])("during $phase, no acknowledged write is lost", async ({ phase, renamed, samples }) => {
    const random = new SeededRandom(seed);
    // The most data is at risk when an fsync has just begun.
    const syncs = after(phase, ({ kind }) => kind === "sync");
    expect(syncs).not.toEqual([]);
    const crashes: Crash[] = Array.from({ length: samples }, () => ({
      at: syncs[random.below(syncs.length)],
      seed: random.uint32(),
    }));
    const acks = after(phase, ({ kind }) => kind === "ack");
    if (renamed !== undefined) {
      const [rename] = after(phase, (event) => event.kind === "rename" && renamed.test(event.to));
      expect(rename).toBeDefined();
      const next = acks.find((at) => at > rename) ?? after(phase, () => true).at(-1)!;
      crashes.push({ at: rename }, { at: rename, seed: random.uint32() }, { at: next });
    }
    if (acks.length > 0) crashes.push({ at: acks[random.below(acks.length)] });
    // Upstream cannot complete an interrupted bootstrap, its own included.
    const commands = phase === "bootstrap" ? [program("etcd")] : [program("etcd"), requireUpstreamEtcd("3.6").etcd];
    const failures: string[] = [];
    for (const crash of crashes) failures.push(...(await failuresOf(crash, commands)));
    expect(failures).toEqual([]);
  });

  test.each([
    { what: "the WAL", omitted: /\/wal\/./, phase: "writes" },
    { what: "the WAL directory", omitted: /\/wal$/, phase: "writes" },
    { what: "the database", omitted: /\/db$/, phase: "writes" },
    { what: "the defragmented copy", omitted: /\/db\.tmp/, phase: "compaction and defragmentation" },
  ])("control: without the syncs of $what, the image fails", async ({ omitted, phase }) => {
    const at = after(phase, ({ kind }) => kind === "ack").at(-1)!;
    expect(await failuresOf({ at, omitted }, [program("etcd")])).toEqual([
      expect.stringMatching(/acknowledged writes|did not start.*"fatal"/s),
    ]);
  });
});

/** The revision of each key. @throws {Error} when the server does not start, holds a wrong value, or rejects a write. */
async function storedKeys(server: ServerProcess): Promise<Map<string, number>> {
  if (!(await server.waitUntilReady())) throw new Error(`did not start: ${server.lines.slice(-3).join("\n")}`);
  return withClient(server.endpoint, async (client) => {
    await put(client, "after", "the crash");
    const range = { key: bytes("key-"), rangeEnd: bytes("key.") };
    const { kvs } = await client.call(methods.range, range, { timeoutMs: defaultTimeoutMs });
    return new Map(
      kvs.map(({ key, value, modRevision }) => {
        const name = Buffer.from(key).toString();
        if (Buffer.from(value).toString() !== valueOf(name)) throw new Error(`${name} has a wrong value`);
        return [name, Number(modRevision)];
      }),
    );
  });
}

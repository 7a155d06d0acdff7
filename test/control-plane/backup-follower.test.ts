/** `quorate backup follow` for three upstream members with mutual TLS, under a real API server. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { releasesOr, requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, runAsync, ServerProcess } from "../support/process.ts";
import { clientFlags } from "../support/tls-member.ts";
import type { UndeleteJson } from "../support/undelete-cases.ts";
import { ControlPlane } from "./control-plane.ts";

const indexes = [0, 1, 2];
const shop = "/api/v1/namespaces/shop";
/** More than the error of a write's time, also on a busy machine. */
const marginMs = 2_000;
const patience = { limitMs: 120_000, pauseMs: 250 };

test.each(releasesOr("3.7"))(
  "etcd %s: a namespace is undeleted, and a lost cluster is restored to a second",
  async (release) => {
    const plane = await ControlPlane.start({ etcd: requireUpstreamEtcd(release).etcd, controllers: ["namespace"] });
    const { api, members, apiServer } = plane;
    const repository = join(plane.folder, "repository");
    const followers = (await freePorts(indexes.length)).map((port, index) => {
      const flags = [
        "backup",
        "follow",
        `--data-dir=${members.dataDirOf(index)}`,
        `--endpoints=${members.endpoints[index]}`,
        ...clientFlags(members.authority, members.client),
        "--dial-timeout=30s",
        "--command-timeout=30s",
        `--dir=${repository}`,
        `--work-dir=${join(plane.folder, `follower-${index}`)}`,
        `--listen=127.0.0.1:${port}`,
      ];
      return ServerProcess.spawn({ command: program("quorate"), flags, env: {}, port, peerUrl: "" });
    });
    onTestFinished(async () => {
      await Promise.all(followers.map((follower) => follower.kill()));
      await plane.stop();
    });

    /** Writes a key, and waits until it is restorable. @returns its revision. */
    async function backedUp(): Promise<string> {
      const { revision } = (await members.call(0, "kv/put", { key: btoa("marker") })).header;
      const hasIt = async ({ endpoint }: ServerProcess): Promise<void> => {
        const metrics = new Metrics(await (await fetch(`${endpoint}/metrics`)).text());
        expect(metrics.value("quorate_backup_window_end_revision")).toBeGreaterThanOrEqual(Number(revision));
      };
      await eventually(
        `revision ${revision} is restorable`,
        () => Promise.any(followers.map(hasIt)).then(() => true),
        patience,
      ).catch((cause: unknown) =>
        Promise.reject(new Error(followers.flatMap(({ lines }) => lines).join("\n"), { cause })),
      );
      return revision;
    }

    /** The creation time distinguishes a restored object from a replacement. */
    async function contents(): Promise<unknown[]> {
      const lists = await Promise.all(["configmaps", "secrets"].map((resource) => api.list(`${shop}/${resource}`)));
      return lists
        .flatMap(({ items }) => items)
        .map(({ metadata, data }) => [
          metadata.name,
          (metadata as { creationTimestamp: string }).creationTimestamp,
          data,
        ]);
    }

    const addConfigMap = (name: string) => api.create(`${shop}/configmaps`, { metadata: { name }, data: { name } });

    // The objects come after the first base, so only the WAL can bring them into the backup.
    await backedUp();
    await api.create("/api/v1/namespaces", { metadata: { name: "shop" } });
    for (let number = 0; number < 20; number++) await addConfigMap(`settings-${number}`);
    await api.create(`${shop}/secrets`, { metadata: { name: "password" }, data: { password: btoa("secret") } });
    const original = await contents();
    expect(original).toHaveLength(21);

    await api.do("DELETE", shop);
    await eventually("the namespace is gone", async () => (await api.call("GET", shop)).status === 404, patience);
    await plane.stopControllers();
    await members.run("etcdctl", "compact", "--physical", await backedUp());
    const undelete = (...flags: string[]) =>
      members.run("quorate", "undelete", "-n", "shop", "--yes", "-w", "json", ...flags);
    await expect(undelete()).rejects.toThrow("compacted");
    expect(JSON.parse(await undelete(`--from=${repository}`)) as UndeleteJson).toMatchObject({
      source: "repository",
      restored: 22,
    });
    await eventually(
      "the API server serves the objects",
      async () => expect(await contents()).toEqual(original),
      patience,
    );
    expect((await api.do("GET", shop)).status).toMatchObject({ phase: "Active" });

    await addConfigMap("before");
    const chosen = await contents();
    await backedUp();
    const chosenMs = Math.ceil(Date.now() / 1000) * 1000;
    await eventually("the chosen second has passed", () => Date.now() > chosenMs + marginMs);
    await addConfigMap("after");
    await api.do("DELETE", `${shop}/secrets/password`);
    const lastRevision = await backedUp();

    await Promise.all([apiServer.kill(), ...followers.map((follower) => follower.kill())]);
    await Promise.all(indexes.map((index) => members.kill(index)));
    const restore = async (index: number, flags: readonly string[]): Promise<string> => {
      const target = [...members.eraseDisk(index), "--initial-cluster-token=restored"];
      const { code, stdout, stderr } = await runAsync(program("quorate"), [
        "restore",
        `--from=${repository}`,
        ...target,
        ...flags,
      ]);
      expect(code, stderr).toBe(0);
      return stdout + stderr;
    };
    const output = await restore(0, [`--to-time=${new Date(chosenMs).toISOString().replace(".000", "")}`]);
    const printed = output.match(/--(timeline|to-\w+|bump-revision)[= ]\S+/g)?.flatMap((flag) => flag.split(" ")) ?? [];
    expect(printed, output).not.toEqual([]);
    await Promise.all(indexes.slice(1).map((index) => restore(index, printed)));
    await Promise.all(indexes.map((index) => members.restart(index)));
    await apiServer.restart();

    expect(await contents()).toEqual(chosen);
    await addConfigMap("new");
    const { metadata } = await api.do("GET", `${shop}/configmaps/new`);
    expect(Number(metadata.resourceVersion)).toBeGreaterThan(Number(lastRevision));
    const hashes = async (): Promise<string[]> =>
      (await members.run("etcdctl", "endpoint", "hashkv")).trim().split("\n");
    await eventually(
      "the members agree",
      async () => new Set((await hashes()).map((line) => line.split(", ")[1])).size === 1,
    );
  },
);

/** `quorate backup follow` for three upstream members with mutual TLS, under a real API server. */
import { expect, onTestFinished, test } from "vitest";
import { releasesOr, requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { eventually } from "../support/eventually.ts";
import { program, runAsync } from "../support/process.ts";
import type { UndeleteJson } from "../support/undelete-cases.ts";
import { ControlPlane } from "./control-plane.ts";
import { startFollowers } from "./followers.ts";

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
    const { repository, followers, backedUp } = await startFollowers(plane);
    onTestFinished(async () => {
      await Promise.all(followers.map((follower) => follower.kill()));
      await plane.stop();
    });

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

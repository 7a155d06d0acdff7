/** As with kubeadm, an API server uses one member. That member applies ahead, and all its writes hang for 30 s. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { ApiServer } from "../kubernetes/api-server.ts";
import { controllerManagerLease, spawnControllerManager } from "../kubernetes/controller-manager.ts";
import { Members } from "../kubernetes/members.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { DiskStall } from "../support/disk-stall.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";

/** Three times the controller manager's renewal deadline. */
const stallMs = 30_000;
const writesPerSecond = 200;
const value = Buffer.alloc(2_500, 1).toString("base64");

/** @returns the errors. */
async function writeDuringStall(members: Members, index: number): Promise<unknown[]> {
  const errors: unknown[] = [];
  const writes: Promise<unknown>[] = [];
  const startedMs = performance.now();
  for (let count = 0; count < (stallMs / 1000) * writesPerSecond; count++) {
    await sleep(Math.max(0, startedMs + (1000 * count) / writesPerSecond - performance.now()));
    const put = members.call(index, "kv/put", { key: btoa(`/load/${count % 1000}`), value });
    writes.push(put.catch((error: unknown) => errors.push(error)));
    // The agent opens a connection for each concurrent request.
    await writes.at(-20);
  }
  await Promise.all(writes);
  return errors;
}

test.each(["follower", "leader"])(
  "the controller manager keeps its lease while the disk of a %s hangs",
  async (role) => {
    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const stall = new DiskStall(folder);
    const members = await Members.start(folder, ["--quorate-apply-ahead", "--quorate-memory-limit=1GiB"], stall.env);
    onTestFinished(() => members.stop());
    const index = ((await members.leader()) + (role === "leader" ? 0 : 1)) % 3;
    const { authority, client, endpoints } = members;
    const apiServer = await ApiServer.start(folder, { authority, client, endpoints: [endpoints[index]] });
    onTestFinished(() => apiServer.close());
    // With the default timing of its lease.
    const manager = spawnControllerManager(apiServer.kubeconfig, ["--controllers=namespace-controller"]);
    onTestFinished(() => manager.kill());
    await retryUntil("the controller manager leads", () => apiServer.client.do("GET", controllerManagerLease));

    expect((await members.leader()) === index).toBe(role === "leader");
    stall.begin("writes", members.dataDirOf(index));
    expect(await writeDuringStall(members, index)).toEqual([]);
    expect(await members.run("etcdctl", "endpoint", "status")).toContain("the disk has stalled");
    expect(manager.hasExited).toBe(false);
    stall.end();
    await retryUntil(
      "the disk has caught up",
      async () => !(await members.run("etcdctl", "endpoint", "status")).includes("stalled"),
    );
  },
);

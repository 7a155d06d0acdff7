/** Under a real API server that has never compacted, a store full of history recovers without an operator. */
import { expect, onTestFinished, test } from "vitest";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { ControlPlane } from "./control-plane.ts";

const configMaps = "/api/v1/namespaces/default/configmaps";
const quotaBytes = 64 << 20;
const objectBytes = 500_000;

test.each(["/registry", "/clusters/prod"])("with --etcd-prefix=%s, also after the members restart", async (prefix) => {
  const plane = await ControlPlane.start({
    memberFlags: [`--quota-backend-bytes=${quotaBytes}`],
    apiServerFlags: [`--etcd-prefix=${prefix}`, "--etcd-compaction-interval=0"],
    controllers: false,
  });
  onTestFinished(() => plane.stop());
  const { api, members } = plane;
  let writes = 0;
  /** @returns false if it is rejected for lack of space. */
  const rewrite = async (): Promise<boolean> => {
    const { status } = await retryUntil("the write is stored or rejected", async () => {
      const object = {
        metadata: { name: "large", finalizers: ["example.com/keep"] },
        data: { text: `${++writes}`.padEnd(objectBytes) },
      };
      const response = await api.call("PUT", `${configMaps}/large`, object);
      return (response.status === 200 || response.text.includes("database space exceeded")) && response;
    });
    return status === 200;
  };
  await api.do("POST", configMaps, { metadata: { name: "large", finalizers: ["example.com/keep"] } });
  while (await rewrite()) expect(writes * objectBytes).toBeLessThan(2 * quotaBytes);

  const all = [0, 1, 2];
  await Promise.all(all.map((index) => members.kill(index)));
  await Promise.all(all.map((index) => members.restart(index)));
  expect(await rewrite()).toBe(false);
  // Updates of an object that is being deleted use the reserve, as Lease renewals do more slowly.
  await retryUntil("the object is marked for deletion", () => api.do("DELETE", `${configMaps}/large`));
  // An API server first tries an update on its cached object, which may be outdated after the restart.
  await retryUntil("the API server's cache has the mark", async () => {
    const { text } = await api.call("GET", `${configMaps}/large?resourceVersion=0`);
    return text.includes("deletionTimestamp");
  });
  for (let count = 0; count < 20; count++) expect(await rewrite()).toBe(true);
  expect(members.logged("compacted recent history because the space reserve is low")).not.toEqual([]);
  const added = { metadata: { name: "new" }, data: { text: "x".repeat(objectBytes) } };
  await retryUntil("new data is accepted", () => api.do("POST", configMaps, added));
  expect(await members.run("etcdctl", "alarm", "list")).toBe("");
});

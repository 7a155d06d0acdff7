/** Runs "Restore to a point in time" of docs/operations/kubernetes.md, and the backup that doctor advises in a pod. */
import { expect, onTestFailed, onTestFinished, test } from "vitest";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { commandsOf, execute } from "../backup/procedure.ts";
import { awsEnvironment } from "../s3/servers.ts";
import { eventually } from "../support/eventually.ts";
import { startPodS3 } from "./pod-s3.ts";
import { image, namespace, Release } from "./release.ts";
import { startTestCluster } from "./test-cluster.ts";

const repository = "s3://backups/production";

test("three members return to an earlier time, and continue their backup", { timeout: 600_000 }, async () => {
  const { plane, kubelet, stop } = await startTestCluster();
  onTestFinished(stop);
  onTestFailed(() => console.error(kubelet.describe()));
  const s3 = await startPodS3();
  onTestFinished(s3.stop);
  const db = new Release("db", plane, kubelet);
  const literals = Object.entries(awsEnvironment).map((pair) => `--from-literal=${pair.join("=")}`);
  await db.kubectl("create", "secret", "generic", "s3", ...literals);
  const backup = [`backup.url=${repository}`, `backup.endpoint=${s3.podEndpoint}`, "backup.credentialsSecret=s3"];
  await db.apply(image, "shutdownDelaySeconds=0", ...backup);
  await db.waitForMembers(3);

  const source = `${repository} --s3-endpoint=${s3.podEndpoint}`;
  const putAndUpload = async (key: string): Promise<void> => {
    const [, revision] = /"revision":(\d+)/.exec(await db.exec(`etcdctl put ${key} x -w json`)) ?? [];
    const plan = `quorate restore --from ${source} --dry-run --to-revision=${revision}`;
    await eventually(`the backup has ${key}`, () => db.exec(plan), { pauseMs: 500 });
  };
  await putAndUpload("/kept");
  const variables = { NAMESPACE: namespace, TIME: new Date().toISOString() };
  await putAndUpload("/discarded");

  /** The shell only expands the commands, because the stand-in for the kubelet does not serve `kubectl exec`. */
  const run = async (block: string): Promise<void> => {
    const script = `helm() { echo helm "$@"; }; kubectl() { echo kubectl "$@"; }; ${block.replace(repository, source)}`;
    for (const line of (await execute(script, variables)).trim().split("\n")) {
      const [tool, ...args] = line.split(" ");
      if (args[0] === "exec") await db.exec(args.slice(3).join(" "), Number(args[1].at(-1)));
      else await (tool === "helm" ? db.helm(...args) : db.kubectl(...args));
    }
  };
  const [stopMembers, restore, swap, start, cleanUp] = commandsOf("kubernetes.md", "Restore to a point in time");
  const pods = await db.pods();
  await run(stopMembers);
  await db.waitForPods([false, false, false], pods);
  for (const ordinal of [0, 1, 2]) await eventually("the pod runs", () => db.exec("ls data", ordinal));
  for (const block of [restore, swap, start]) await run(block);
  await db.waitForMembers(3);
  await run(cleanUp);
  for (const ordinal of [0, 1, 2])
    expect(await db.exec("etcdctl get / --prefix --keys-only", ordinal)).toBe("/kept\n\n");
  await putAndUpload("/later");

  const plain = new Release("plain", plane, kubelet);
  await plain.apply(image, "shutdownDelaySeconds=0", "replicas=1");
  await plain.waitForMembers(1);
  const container = kubelet.container("plain-0");
  const { findings } = JSON.parse((await container.exec(["quorate", "doctor", "-w=json"])).stdout) as Diagnosis;
  const [save, download] = findings.find(({ check }) => check === "stale-backup")!.steps;
  expect([save.host, download.host]).toEqual(["the pod plain-0", "a machine with kubectl"]);
  expect(await container.exec(["sh", "-c", save.commands[0]])).toMatchObject({ code: 0 });
  expect(await plain.exec("ls")).not.toContain("backups");
  expect(await plain.exec(`ls ${/plain-0:(\S+)/.exec(download.commands[0])?.[1]}`)).toMatch(/\.db$/m);
});

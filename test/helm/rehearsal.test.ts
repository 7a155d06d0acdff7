/** Runs the commands of "Rehearse a restore" in docs/operations/kubernetes.md while production serves. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect, onTestFailed, onTestFinished, test } from "vitest";
import { awsEnvironment, bucket } from "../s3/servers.ts";
import { eventually } from "../support/eventually.ts";
import { program, root, runAsync } from "../support/process.ts";
import { startPodS3 } from "./pod-s3.ts";
import { image, Release } from "./release.ts";
import { startTestCluster } from "./test-cluster.ts";

const repository = `s3://${bucket}/production`;
const list = "etcdctl get / --prefix --keys-only";

function blocksAfter(page: string, heading: string): string[] {
  const [, text] = readFileSync(join(root, "docs/operations", page), "utf8").split(`# ${heading}\n`);
  return [...text.matchAll(/```\w+\n(.*?)\n```/gs)].map(([, block]) => block);
}

test(
  "rehearsals and a copy get production's data, and production later restores its own",
  { timeout: 900_000 },
  async () => {
    const { plane, kubelet, stop } = await startTestCluster();
    onTestFinished(stop);
    onTestFailed(() => console.error(kubelet.describe()));
    const s3 = await startPodS3([{ name: "reader", policy: blocksAfter("backup-s3.md", "Policies")[1] }]);
    onTestFinished(s3.stop);
    const [db, rehearsal, copy] = ["db", "rehearsal", "copy"].map((name) => new Release(name, plane, kubelet));

    const [identity, identityFile] = [await generateIdentity(), join(plane.folder, "identity")];
    writeFileSync(identityFile, identity);
    await db.kubectl("create", "secret", "generic", "age", `--from-file=${identityFile}`);
    for (const [name, env] of Object.entries({
      s3: awsEnvironment,
      "s3-read": { ...awsEnvironment, AWS_ACCESS_KEY_ID: "reader" },
    })) {
      await db.kubectl(
        "create",
        "secret",
        "generic",
        name,
        ...Object.entries(env).map((pair) => `--from-literal=${pair.join("=")}`),
      );
    }
    const local = `shutdownDelaySeconds=0,backup.endpoint=${s3.podEndpoint}`;
    const writing = [
      image,
      local,
      "replicas=1",
      "backup.credentialsSecret=s3",
      `backup.ageRecipients={${await identityToRecipient(identity)}}`,
    ];

    const putAndUpload = async (release: Release, url: string, key: string): Promise<void> => {
      const { header } = JSON.parse(await release.exec(`etcdctl put ${key} x --write-out=json`)) as {
        header: { revision: number };
      };
      const source = [`--from=${url}`, `--s3-endpoint=${s3.endpoint}`, `--identity-file=${identityFile}`];
      const args = [
        "restore",
        ...source,
        "--dry-run",
        `--to-revision=${header.revision}`,
        `--data-dir=${join(plane.folder, "unused")}`,
      ];
      const check = async () =>
        expect(await runAsync(program("quorate"), args, awsEnvironment)).toMatchObject({ code: 0 });
      await eventually(`the backup has ${key}`, check, { pauseMs: 300 });
    };
    /** @returns the output of the last command. */
    const run = async (block: string): Promise<string> => {
      let output = "";
      for (const line of block.replaceAll("\\\n", "").replace("image=IMAGE", `${image},${local}`).split("\n")) {
        const [tool, ...args] = line.split(/ +/);
        if (args[0] === "exec") output = await rehearsal.exec(line.split(" -- ")[1]);
        else output = await (tool === "helm" ? rehearsal.helm(...args) : rehearsal.kubectl(...args));
      }
      return output;
    };

    await db.apply(...writing, `backup.url=${repository}`);
    await db.waitForMembers(1);
    const [start, cleanUp] = blocksAfter("kubernetes.md", "Rehearse a restore");
    let expected = "";
    for (const key of ["/first", "/second"]) {
      await putAndUpload(db, repository, key);
      expected += `${key}\n\n`;
      expect(await run(start)).toBe(expected);
      await rehearsal.exec("etcdctl put /rehearsal x");
      await run(cleanUp);
    }

    const restoring = ["restore.enabled=true", "restore.identitySecret=age"];
    await copy.apply(...writing, ...restoring, `restore.url=${repository}`, `backup.url=s3://${bucket}/copy`);
    await copy.waitForMembers(1);
    expect(await copy.exec(list)).toBe(expected);
    await putAndUpload(copy, `s3://${bucket}/copy`, "/copy");

    await db.helm("uninstall", "db");
    await db.kubectl("delete", "pvc/data-db-0");
    expect(await db.apply(...writing, ...restoring, `backup.url=${repository}`)).toContain(`writes to ${repository}`);
    await db.waitForMembers(1);
    expect(await db.exec(list)).toBe(expected);
  },
);

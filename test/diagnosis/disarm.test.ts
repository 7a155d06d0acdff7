/** `quorate disarm CORRUPT` against three processes, one of which has a changed byte. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { quorate } from "./support.ts";

test("CORRUPT stays raised while a member differs or is down, unless the operator forces it", async () => {
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  onTestFinished(() => cluster.close());
  const [{ endpoint }, corrupt] = cluster.members;
  const { memberId: memberID } = await corrupt.status();
  const alarm = (fields: object) =>
    eventually("the alarms are known", () => withClient(endpoint, (client) => client.call(methods.alarm, fields)));
  const replace = (from: string, to: string): void => {
    const path = join(corrupt.dataDir, "member/snap/db");
    writeFileSync(path, readFileSync(path, "latin1").replaceAll(from, to), "latin1");
  };
  const disarm = async (...flags: string[]) => {
    await alarm({ action: 1, alarm: 2, memberID });
    const result = await quorate("disarm", "CORRUPT", `--endpoints=${endpoint}`, ...flags);
    return { ...result, isRaised: (await alarm({})).alarms.length > 0 };
  };
  const refusal = (text: string) => ({
    exit: 1,
    isRaised: true,
    stdout: "",
    stderr: expect.stringContaining(text) as unknown,
  });
  await withClient(corrupt.endpoint, (client) => put(client, "account", "balance=1000"));
  await corrupt.stop();
  expect(await disarm()).toMatchObject(refusal(`${corrupt.name} were not compared`));
  expect(await disarm("--force")).toMatchObject({ exit: 0, isRaised: false });

  replace("balance=1000", "balance=9000");
  await cluster.start(corrupt);
  for (const flags of [[], ["-w=json"], [`--member=${memberID.toString(16)}`]])
    expect(await disarm(...flags)).toMatchObject(refusal("the members still differ"));
  expect(await disarm("--force")).toMatchObject({
    ...refusal("Warning"),
    exit: 0,
    isRaised: false,
    stdout: expect.stringContaining("Disarmed") as unknown,
  });

  await corrupt.stop();
  replace("balance=9000", "balance=1000");
  await cluster.start(corrupt);
  expect(await disarm()).toMatchObject({ exit: 0, isRaised: false, stderr: "" });
});

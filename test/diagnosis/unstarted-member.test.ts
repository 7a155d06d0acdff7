/** A member that was added but has never started joins with the flags that doctor prints. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { execute } from "../backup/procedure.ts";
import { freePorts, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { doctor, expectUsableSteps } from "./support.ts";

test.each([
  ["learner", "--learner"],
  ["quorum", ""],
])("the %s finding explains how to join", async (check, role) => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const first = await ServerProcess.start({ dataDir: join(folder, "m1") });
  onTestFinished(() => first.kill());
  const [client, peer] = await freePorts(2);
  const env = { ETCDCTL_ENDPOINTS: first.endpoint };
  await execute(`etcdctl member add m2 ${role} --peer-urls=http://127.0.0.1:${peer}`, env);

  const { findings } = await doctor(first.endpoint, "--command-timeout=1s");
  findings.forEach(expectUsableSteps);
  const actions = findings
    .flatMap((finding) => (finding.check === check ? finding.steps : []))
    .map((step) => step.action);
  const [flags] =
    /--join=\S+ --initial-advertise-peer-urls=\S+/.exec(actions.join("\n")) ?? expect.unreachable(actions.join());
  const bootstrapFlags = ["--name=m2", ...flags.split(" ")];
  const second = await ServerProcess.start({ dataDir: join(folder, "m2"), ports: { client, peer }, bootstrapFlags });
  onTestFinished(() => second.kill());
  expect(await execute("etcdctl member list", env)).toContain(", started, m2,");
});

/** Runs the recipes of docs/operations/authentication.md, and then an API server. */
import { readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { ApiServer } from "../kubernetes/api-server.ts";
import { Members } from "../kubernetes/members.ts";
import { eventually } from "../support/eventually.ts";
import { program, removeFolder, runAsync, type RunResult, temporaryFolder } from "../support/process.ts";
import { clientFlags } from "../support/tls-member.ts";

const page = readFileSync(new URL("../../docs/operations/authentication.md", import.meta.url), "utf8");

function shellOf(members: Members, user: string): (script: string) => Promise<RunResult> {
  const flags = [
    `--endpoints=${members.endpoints[0]}`,
    "--dial-timeout=10s",
    "--command-timeout=30s",
    ...clientFlags(members.authority, members.authority.sign(user)),
  ];
  return (script) =>
    runAsync("sh", ["-ec", `etcdctl() { "$0" ${flags.join(" ")} "$@"; }\n${script}`, program("etcdctl")]);
}

test("after the manual's recipes, the API server compacts and an application is limited to its keys", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const members = await Members.start(folder);
  onTestFinished(() => members.stop());
  const [asRoot, asApp] = ["root", "app"].map((user) => shellOf(members, user));
  for (const [, recipe] of page.matchAll(/```sh\n([^]*?)```/g)) expect(await asRoot(recipe)).toMatchObject({ code: 0 });

  const { cert, key } = members.authority.sign("k8sclient");
  const flags = [`--etcd-certfile=${cert}`, `--etcd-keyfile=${key}`, "--etcd-compaction-interval=1s"];
  const server = await ApiServer.start(folder, members, flags);
  onTestFinished(() => server.close());
  await eventually("the API server compacts", async () =>
    (await asRoot("etcdctl get /x --rev=1")).stderr.includes("has been compacted"),
  );

  expect(await asApp("etcdctl get /app/x")).toMatchObject({ code: 0 });
  expect((await asApp("etcdctl get /x")).stderr).toContain("permission denied");
});

/** "Rehearse a restore" in docs/operations/auto-join.md, on a server that enforces the read-only policy. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { commandsOf, execute } from "../backup/procedure.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, removeFolder, root, ServerProcess, temporaryFolder } from "../support/process.ts";
import { awsEnvironment, startS3Server } from "./servers.ts";

test("members with read-only credentials restore a repository that production keeps writing to", async () => {
  const page = readFileSync(join(root, "docs/operations/backup-s3.md"), "utf8");
  const [, [, policy]] = page.matchAll(/```json\n(.*?)```/gs);
  const s3 = await startS3Server("SeaweedFS", [{ name: "restorer", policy }]);
  onTestFinished(() => s3.stop());
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const env = { ...awsEnvironment, AWS_ENDPOINT_URL: s3.endpoint };
  const readOnly = { ...env, AWS_ACCESS_KEY_ID: "restorer" };
  const args = ["--quorate-backup-url=s3://backups/production", "--quorate-backup-interval=50ms"];
  const production = await ServerProcess.start({ dataDir: join(folder, "production"), args, env });
  onTestFinished(() => production.kill());
  const [mark, start, check] = commandsOf("auto-join.md", "Rehearse a restore");

  // As exported by the pages that a reader has followed before.
  const ETCDCTL_ENDPOINTS = production.endpoint;
  await execute(mark, { ETCDCTL_ENDPOINTS, PRODUCTION: production.endpoint, MARKER: "today" });
  await eventually(
    "the marker is uploaded",
    async () => {
      const metrics = await (await fetch(`${production.endpoint}/metrics`)).text();
      return /^quorate_backup_window_end_revision 2$/m.test(metrics);
    },
    { pauseMs: 100 },
  );
  const [clients, peers] = [await freePorts(2), await freePorts(2)];
  const list = peers.map((port, at) => `r${at}=http://127.0.0.1:${port}`).join();
  const members = await Promise.all(
    peers.map((peer, at) =>
      ServerProcess.launch({
        dataDir: join(folder, `r${at}`),
        ports: { client: clients[at], peer },
        bootstrapFlags: [`--name=r${at}`, `--initial-cluster=${list}`],
        args: start.split(" ").slice(1, -1),
        env: readOnly,
      }),
    ),
  );
  for (const member of members) onTestFinished(() => member.kill());
  await eventually(
    "the rehearsal serves",
    async () => {
      await (await fetch(`${production.endpoint}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}' })).text();
      for (const { lines } of members) expect(lines.join("\n")).toContain("ready to serve client requests");
    },
    { pauseMs: 40 },
  );

  const output = await execute(check, { ...readOnly, ETCDCTL_ENDPOINTS, REHEARSAL: members[1].endpoint });
  expect(output).toMatch(/^today\n/);
  expect(output.match(/^Timeline /gm)).toHaveLength(1);
  expect(members.flatMap(({ lines }) => lines).join("\n")).not.toMatch(
    /AccessDenied|would start from|the restore has a warning/,
  );
});

/** This release and the previous one on one data directory, as when a new container starts before the old one has stopped. */
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { removeFolder, runAsync, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { currentBin } from "./mixed-cluster.ts";
import { buildPreviousRelease } from "./previous-release.ts";

const namespaces = {
  host: [],
  network: ["unshare", "--net"],
  container: ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"],
};
const canIsolate = runSync("env", [...namespaces.container, "true"]).code === 0;
const bins = { current: currentBin, previous: "" };

beforeAll(() => {
  bins.previous = buildPreviousRelease();
});

// The previous release needs the flock program to see a holder from a container.
test.for([
  ["previous", "current", "with", "host"],
  ["previous", "current", "with", "container"],
  ["previous", "current", "without", "host"],
  ["previous", "current", "without", "container"],
  ["current", "previous", "with", "host"],
  ["current", "previous", "with", "container"],
  ["current", "previous", "without", "host"],
  ["current", "previous", "without", "network"],
] as const)("the %s release excludes the %s one %s the flock program: %s", async (row, { skip }) => {
  const [holder, contender, flock, place] = row;
  skip(place !== "host" && !canIsolate);
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const [dataDir, barePath] = [join(folder, "data"), join(folder, "bin")];
  mkdirSync(barePath);
  symlinkSync(process.execPath, join(barePath, "node"));
  const PATH = flock === "with" ? (process.env["PATH"] ?? "") : barePath;
  const tool = [join(bins[contender], "etcdutl"), "defrag", "--data-dir", dataDir, "--timeout=1ms"];
  const defragment = () => runAsync("env", [...namespaces[place], "env", `PATH=${PATH}`, ...tool]);

  const member = await ServerProcess.start({ command: join(bins[holder], "etcd"), dataDir, env: { PATH } });
  onTestFinished(() => member.kill());
  expect((await defragment()).stderr).toContain("is locked by another process");
  await member.kill();
  expect(await defragment()).toMatchObject({ code: 0 });
});

/** Root runs commands on a repository directory that belongs to the members' user. */
import { chownSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Scenario } from "./scenario.ts";

const member = 4321;

test.runIf(process.getuid?.() === 0)("the files that root adds belong to the members' user", async () => {
  const scenario = await Scenario.create();
  onTestFinished(() => scenario.close());
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  const { url } = scenario.target;
  const files = () => readdirSync(url, { recursive: true, encoding: "utf8" });
  // The directory itself stays with root, as on a volume that is shared through a group.
  for (const file of files()) chownSync(join(url, file), member, member);

  await scenario.succeed("backup", "verify", url);

  expect(files().filter((file) => file.endsWith("verification.json"))).toHaveLength(1);
  expect(files().filter((file) => statSync(join(url, file)).uid !== member)).toEqual([]);
});

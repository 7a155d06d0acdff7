/** The previous release reads the repository of `quorate backup follow`. The followed member is one of this release. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { callOptions, FollowedCluster } from "../interop/follower/followed-cluster.ts";
import { bytes, get, put } from "../support/client.ts";
import { buildPreviousRelease, previousRelease } from "./previous-release.ts";

test(`${previousRelease.version} lists, verifies, restores and undeletes from a follower's repository`, async () => {
  const site = await FollowedCluster.start(undefined, 1);
  site.quorate = join(buildPreviousRelease(), "quorate");
  const [member] = site.cluster.members;
  const follower = await site.follow(member);
  const revision = await member.withClient((client) => put(client, "/app/key", "first value"));
  await follower.caughtUp();
  const time = new Date().toISOString();
  await member.withClient(async (client) => {
    await client.call(methods.deleteRange, { key: bytes("/app/key") }, callOptions);
    await client.call(
      methods.compact,
      { revision: BigInt(await put(client, "other", "")), physical: true },
      callOptions,
    );
  });
  await follower.caughtUp();
  const succeeds = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await site.run(...args);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  expect(await succeeds("backup", "list", `--dir=${site.repository}`)).toContain("000001-");
  await succeeds("backup", "verify", site.repository);
  const earlier = { revision, keys: [expect.stringContaining("first value")] };
  expect(await site.restore(`--to-revision=${revision}`)).toMatchObject(earlier);
  expect(await site.restore(`--to-time=${time}`)).toMatchObject(earlier);
  await site.expectRestorable(member);
  const source = [`--endpoints=${member.endpoint}`, `--from=${site.repository}`];
  expect(await succeeds("history", "/app/key", ...source)).toContain("first value");
  await succeeds("undelete", "/app/", "--yes", ...source);
  expect(await member.withClient((client) => get(client, "/app/key"))).toBe("first value");
});

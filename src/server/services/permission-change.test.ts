/** A grant that would leave `readwrite` in place fails and changes nothing. */
import { expect, test } from "vitest";
import { outcomeOf, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";
import { Permission_Type } from "../../wire/gen/authpb/auth.ts";

const { READ, WRITE, READWRITE } = Permission_Type;
const key = { key: Buffer.from("/app") };
const prefix = { ...key, rangeEnd: Buffer.from("/apq") };

test.each([
  { changed: "prefix", first: key, second: prefix },
  { changed: "key", first: prefix, second: key },
])("every change of the $changed that was granted second", async ({ first, second }) => {
  const { leader } = await startServedCluster();
  for (const from of [READ, WRITE, READWRITE]) {
    for (const to of [READ, WRITE, READWRITE]) {
      const name = `${from} to ${to}`;
      const grant = (range: object, permType: number): Promise<string> =>
        outcomeOf(leader.call(methods.roleGrantPermission, { name, perm: { ...range, permType } }));
      await leader.call(methods.roleAdd, { name });
      expect([await grant(first, from), await grant(second, from), await grant(first, to)]).toEqual(["ok", "ok", "ok"]);
      const { revision } = leader.member.auth;
      const isEffective = from !== READWRITE || to === READWRITE;
      expect(await grant(second, to), name).toMatch(isEffective ? /^ok$/ : /revoke-permission/);
      expect(leader.member.auth.revision).toBe(revision + Number(isEffective));
      await leader.call(methods.roleRevokePermission, { role: name, ...second });
      expect(await grant(second, to)).toBe("ok");
    }
  }
});

test("a lagging member decides on the current permissions, and only for an administrator", async () => {
  const { cluster, leader, follower } = await startServedCluster();
  const resume = follower.pauseApply();
  await leader.call(methods.roleAdd, { name: "r" });
  for (const range of [key, prefix])
    await leader.call(methods.roleGrantPermission, { name: "r", perm: { ...range, permType: READWRITE } });
  const downgrade = (): Promise<string> =>
    outcomeOf(follower.send(methods.roleGrantPermission, { name: "r", perm: prefix }));
  const outcome = downgrade();
  await cluster.scheduler.runFor(100);
  resume();
  expect(await cluster.run(outcome)).toContain("revoke-permission");
  await leader.call(methods.userAdd, { name: "root", options: { noPassword: true } });
  await leader.call(methods.userGrantRole, { user: "root", role: "root" });
  await leader.call(methods.authEnable, {});
  expect(await cluster.run(downgrade())).toBe("user name is empty");
});

/** Users, roles, leases and alarms are replicated to every member of a mixed cluster. */
import { afterEach, describe, expect, test } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { methods } from "../../src/client/methods.ts";
import { AlarmRequest_AlarmAction as AlarmAction } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { checkUsersInCluster } from "../support/auth-cluster.ts";
import { get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { upstreamEtcd, releases, titleFor } from "./upstream-etcd.ts";
import { MixedCluster, mixes } from "./mixed-cluster.ts";
import { retrying } from "./workload.ts";

let mixed: MixedCluster | undefined;
afterEach(async () => {
  await mixed?.close();
});

describe.each(releases)("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(
    titleFor(release, "mixed clusters, auth, leases and alarms"),
    () => {
      test.each(mixes(release))("%s, %s, %s: users, roles and tokens", async (...kinds) => {
        mixed = await MixedCluster.bootstrap(kinds, { flags: ["--bcrypt-cost=4"] });
        const { cluster } = mixed;
        await cluster.step("users", () =>
          checkUsersInCluster(
            cluster,
            kinds.map((kind) => kind !== "quorate"),
          ),
        );
      });

      test.each(mixes(release))("%s, %s, %s: leases, under every leader", async (...kinds) => {
        mixed = await MixedCluster.bootstrap(kinds);
        const { cluster, members } = mixed;
        for (const [position, leader] of members.entries()) {
          const via = members[(position + 1) % 3];
          const other = members[(position + 2) % 3];
          const long = BigInt(100 + position);
          const short = BigInt(200 + position);
          await mixed.step(`${leader.name} leads`, () => cluster.moveLeader(leader));
          await mixed.step("leases are granted and expire on all members", async () => {
            await withClient(via.endpoint, async (client) => {
              const caller = retrying(client);
              await caller.call(methods.leaseGrant, { ID: long, TTL: 3_600n });
              await caller.call(methods.leaseGrant, { ID: short, TTL: 2n });
              await put(caller, `long/${position}`, "v", long);
              await put(caller, `short/${position}`, "v", short);
            });
            await eventually("the short lease has expired", async () => {
              const found = await withClient(other.endpoint, (client) => get(client, `short/${position}`));
              expect(found).toBeUndefined();
            });
            for (const { endpoint } of members) {
              await eventually("the member has the long lease", async () => {
                const timeToLive = await withClient(endpoint, (client) =>
                  client.call(methods.leaseTimeToLive, { ID: long, keys: true }),
                );
                expect(Number(timeToLive.TTL)).toBeGreaterThan(3_000);
                expect(timeToLive.keys.map((key) => Buffer.from(key).toString())).toEqual([`long/${position}`]);
              });
              const { leases } = await withClient(endpoint, (client) => client.call(methods.leaseList, {}));
              expect(leases.map(({ ID }) => ID)).toContain(long);
              expect(leases.map(({ ID }) => ID)).not.toContain(short);
            }
          });
          await mixed.step("revoking the lease through another member deletes its keys", async () => {
            await withClient(other.endpoint, (client) => retrying(client).call(methods.leaseRevoke, { ID: long }));
            for (const { endpoint } of members) {
              expect(await withClient(endpoint, (client) => get(client, `long/${position}`))).toBeUndefined();
            }
          });
        }
        await mixed.finish();
      });

      test.each(mixes(release))(
        "%s, %s, %s: an alarm for one member blocks writes on all members",
        async (...kinds) => {
          mixed = await MixedCluster.bootstrap(kinds);
          const { members } = mixed;
          for (const [position, member] of members.entries()) {
            const { memberId } = await member.status();
            const alarm = { memberID: memberId, alarm: AlarmType.NoSpace };
            await mixed.step(`an alarm for ${member.name}`, async () => {
              await withClient(member.endpoint, (client) =>
                client.call(methods.alarm, { ...alarm, action: AlarmAction.ACTIVATE }),
              );
              for (const { endpoint } of members) {
                await eventually("the member reports the alarm", async () => {
                  const { alarms } = await withClient(endpoint, (client) => client.call(methods.alarm, {}));
                  expect(alarms).toEqual([alarm]);
                });
                await withClient(endpoint, async (client) => {
                  await expect(put(client, "k", "v")).rejects.toThrow("etcdserver: mvcc: database space exceeded");
                });
                expect((await fetch(`${endpoint}/health`)).status).toBe(503);
              }
            });
            await mixed.step(`the alarm for ${member.name} is disarmed through another member`, async () => {
              const other = members[(position + 1) % 3];
              await withClient(other.endpoint, (client) =>
                client.call(methods.alarm, { ...alarm, action: AlarmAction.DEACTIVATE }),
              );
              for (const { endpoint } of members)
                await withClient(endpoint, (client) => put(retrying(client), "k", "v"));
            });
          }
          await mixed.finish();
        },
      );
    },
  );
});

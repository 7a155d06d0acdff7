/**
 * Guarantees 3 and 4 of decision 0023. A seed orders the operations and draws the writes. After each operation, a restore to a
 * random revision equals the state that etcd had, or fails because the follower has reported a gap. `QUORATE_SEED` selects the seed.
 */
import { expect, test } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { SeededRandom } from "../../../src/platform/virtual/random.ts";
import { bytes, put } from "../../support/client.ts";
import { isSample } from "../../support/nightly-files.ts";
import { releases, releasesOr, requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { type Caller, retrying } from "../workload.ts";
import { FollowedCluster, type State, stateAt } from "./followed-cluster.ts";
import { memberFlags, type OperationName, operationOf, operations } from "./operations.ts";

const seed = Number(process.env["QUORATE_SEED"] ?? 1);
const sample: readonly OperationName[] = ["follower crash", "member crash", "restore in place by etcdutl"];
const gapMessage = "the backup continues on a new timeline";

/** @returns the revision after them. */
async function randomWrites(client: Caller, random: SeededRandom): Promise<number> {
  const key = (): string => `key/${random.below(20)}`;
  const lease = BigInt(random.uint32() + 1);
  await client.call(methods.leaseGrant, { ID: lease, TTL: 3600n });
  for (let count = 10 + random.below(30); count > 0; count--) {
    if (random.below(5) > 0) await put(client, key(), `${random.uint32()}`, random.below(4) === 0 ? lease : 0n);
    else await client.call(methods.deleteRange, { key: bytes(key()), rangeEnd: bytes(key()) });
  }
  if (random.below(2) === 0) await client.call(methods.leaseRevoke, { ID: lease });
  await client.call(methods.userAdd, { name: `user-${lease}`, options: { noPassword: true } }).catch(() => undefined);
  return put(client, key(), "last");
}

function shuffled<T>(items: readonly T[], random: SeededRandom): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(random.below(rest.length), 1)[0]);
}

for (const release of releasesOr("3.6")) {
  test.skipIf(releases.some((each) => upstreamEtcd(each) === undefined))(
    titleFor(release, `restores equal the recorded states after each operation, seed ${seed}`),
    { timeout: 1_800_000 },
    async () => {
      const position = releases.indexOf(release);
      const random = new SeededRandom(seed * releases.length + position);
      const upstream = requireUpstreamEtcd(release);
      const next = releases.at(position + 1);
      const site = await FollowedCluster.start(upstream.etcd, 3, memberFlags);
      const [member, other] = site.cluster.members;
      const follower = await site.follow(member, ["--base-interval=1m"]);
      let recorded: State[] = [];
      const write = (): Promise<void> =>
        other.withClient(async (client) => {
          const first = await put(retrying(client), "first", "");
          const last = await randomWrites(retrying(client), random);
          const revision = (): number => first + random.below(last - first);
          recorded.push(await stateAt(client, revision()));
          await retrying(client).call(methods.compact, { revision: BigInt(revision()), physical: true });
        });
      const scene = { site, follower, upstream, successor: next && requireUpstreamEtcd(next).etcd, write };
      const names = shuffled(isSample ? sample : (Object.keys(operations) as OperationName[]), random);
      for (const name of names) {
        const operation = operationOf(name);
        const gapsBefore = follower.count(gapMessage);
        const isUpgraded = site.etcd !== upstream.etcd;
        const tools = isUpgraded ? requireUpstreamEtcd(next ?? release) : upstream;
        recorded = [];
        await operation.run({ ...scene, upstream: tools });
        await follower.caughtUp();
        const hasGap = follower.count(gapMessage) > gapsBefore;
        if (operation.mayLoseWrites !== true)
          expect(hasGap, `${name}\n${follower.log}`).toBe(operation.losesWrites === true);
        const during = recorded[random.below(recorded.length)];
        const restored = await site.restore(`--to-revision=${during.revision}`);
        if (hasGap) expect(restored, name).toContain(`revision ${during.revision} is not restorable`);
        else expect(restored, name).toMatchObject(during);
        await write();
        await follower.caughtUp();
        const [after] = recorded.slice(-1);
        expect(await site.restore(`--to-revision=${after.revision}`), name).toMatchObject(after);
      }
      expect(follower.log).not.toMatch(/differs from/);
      expect(await follower.end("SIGTERM")).toBe(0);
      await site.expectRestorable(member);
      expect(await site.run("backup", "verify", site.repository)).toMatchObject({ code: 0 });
    },
  );
}

import { expect, test } from "vitest";
import { formatVersion, parseVersion } from "../../membership/version.ts";
import { OwnVersion, type OwnVersionParts } from "./own-version.ts";

interface Situation {
  readonly requested?: string;
  readonly storage?: string;
  cluster?: string;
  /** The downgrade target. */
  downgrade?: string | undefined;
  /** The versions that the two peers report if they are upstream members. The second peer is a learner. */
  readonly peers?: readonly string[];
}

function ownVersion(situation: Situation): OwnVersion {
  const { requested = "3.6", storage = "", peers = [] } = situation;
  const membership = {
    get clusterVersion() {
      return parseVersion(situation.cluster ?? "");
    },
    get downgrade() {
      return { enabled: situation.downgrade !== undefined, targetVersion: situation.downgrade ?? "" };
    },
    members: () => [1n, 2n, 3n].map((id) => ({ id, isLearner: id === 3n })),
  } as unknown as OwnVersionParts["membership"];
  return new OwnVersion({
    requested: parseVersion(requested)!,
    storage: parseVersion(storage),
    membership,
    upstreamVersion: (id) => parseVersion(peers[Number(id) - 2] ?? ""),
  });
}

test.each<[string, Situation, RegExp]>([
  ["new, without --quorate-etcd-version", {}, /^3\.6\./],
  ["in a cluster of 3.5", { cluster: "3.5.0", storage: "3.5.0", peers: ["3.5.30"] }, /^3\.6\./],
  ["configured for 3.7", { requested: "3.7", cluster: "3.6.0" }, /^3\.7\./],
  ["in a cluster of 3.7", { cluster: "3.7.0" }, /^3\.7\./],
  ["on storage of 3.7", { storage: "3.7.0", cluster: "3.6.0" }, /^3\.7\./],
  ["with an upstream 3.7 voter", { cluster: "3.6.0", peers: ["3.7.4"] }, /^3\.7\./],
  ["with an upstream 3.7 learner", { cluster: "3.6.0", peers: ["3.6.17", "3.7.4"] }, /^3\.6\./],
  ["at the beginning of a downgrade", { cluster: "3.7.0", downgrade: "3.6.0" }, /^3\.7\./],
  [
    "while peers are not yet downgraded",
    { storage: "3.7.0", cluster: "3.6.0", downgrade: "3.6.0", peers: ["3.7.4"] },
    /^3\.6\./,
  ],
  ["configured for 3.7 during a downgrade", { requested: "3.7", cluster: "3.6.0", downgrade: "3.6.0" }, /^3\.7\./],
])("the reported version of a member: %s", (_what, situation, expected) => {
  expect(formatVersion(ownVersion(situation).current)).toMatch(expected);
});

test("the storage version at startup is ignored after a downgrade", () => {
  const situation: Situation = { storage: "3.7.0", cluster: "3.7.0" };
  const own = ownVersion(situation);
  situation.downgrade = "3.6.0";
  own.noteDowngrade();
  situation.cluster = "3.6.0";
  situation.downgrade = undefined;
  expect(formatVersion(own.current)).toMatch(/^3\.6\./);
});

test("only a member configured for a newer version blocks a downgrade", () => {
  const downgrade = { cluster: "3.6.0", downgrade: "3.6.0" };
  expect(ownVersion({ ...downgrade, requested: "3.7" }).blocksDowngrade).toBe(true);
  expect(ownVersion(downgrade).blocksDowngrade).toBe(false);
  expect(ownVersion({ cluster: "3.5.0", downgrade: "3.5.0" }).blocksDowngrade).toBe(false);
  expect(ownVersion({ requested: "3.7", cluster: "3.6.0" }).blocksDowngrade).toBe(false);
});

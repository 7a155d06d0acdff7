import { expect, test } from "vitest";
import { MemberTable } from "../../membership/member-table.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { EtcdError } from "../../wire/errors.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { memberConfig } from "../contract/config.ts";
import type { ProposalCallback } from "../contract/member.ts";
import { MemberLifecycle } from "../contract/lifecycle.ts";
import { Publication } from "./publication.ts";

const own = { name: "m4", clientUrls: ["http://10.0.0.4:2379"] };

/** @param name - the member's name in the membership at startup; empty for a new member. */
function begin(name: string) {
  const clock = new ManualClock();
  const log = createStderrLogger("fatal");
  const table = new MemberTable([{ ...own, id: 4n, peerUrls: ["http://10.0.0.4:2380"], isLearner: true, name }]);
  const proposals: ProposalCallback[] = [];
  const publication = new Publication({
    config: memberConfig({ name: own.name, advertiseClientUrls: own.clientUrls }),
    memberId: 4n,
    clusterId: 1n,
    membership: { member: (id) => table.get(id) },
    consensus: { submit: (_kind, _request, callback) => void proposals.push(callback) },
    lifecycle: new MemberLifecycle(clock, log),
    log,
  });
  let count = 0;
  publication.begin(() => count++);
  return { clock, table, proposals, publication, count: () => count };
}

test("the publication is retried until it is applied", () => {
  const { clock, proposals, count } = begin("m4");
  proposals[0](new EtcdError("timeout"), undefined);
  clock.advance(1_000);
  expect([proposals.length, count()]).toEqual([2, 0]);
  proposals[1](undefined, { kind: "confChange" });
  expect(count()).toBe(1);
});

test("a snapshot that contains the attributes completes the publication of a new member, but not of a restarted member", () => {
  const fresh = begin("");
  fresh.publication.snapshotInstalled();
  expect(fresh.count()).toBe(0);
  fresh.table.update(4n, own);
  fresh.publication.snapshotInstalled();
  expect(fresh.count()).toBe(1);
  fresh.proposals[0](new EtcdError("timeout"), undefined);
  fresh.clock.advance(1_000);
  expect([fresh.proposals.length, fresh.count()]).toEqual([1, 1]);

  const known = begin("m4");
  known.publication.snapshotInstalled();
  expect(known.count()).toBe(0);
});

test("a restarted member proposes again after a snapshot, without waiting for the timeout", () => {
  const { clock, proposals, publication, count } = begin("m4");
  publication.snapshotInstalled();
  expect(proposals).toHaveLength(2);
  proposals[0](new EtcdError("timeout"), undefined);
  clock.advance(1_000);
  proposals[1](undefined, { kind: "confChange" });
  publication.snapshotInstalled();
  expect([proposals.length, count()]).toEqual([2, 1]);
});

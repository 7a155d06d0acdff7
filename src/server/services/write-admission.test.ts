/** Every method that stores data meets the same decision of the space gate. */
import { describe, expect, test, vi } from "vitest";
import { outcomeOf } from "../../../test/support/served-cluster.ts";
import { call, ServiceMember } from "../../../test/support/service-member.ts";
import { type Method, methods } from "../../client/methods.ts";
import * as election from "../../wire/gen/v3electionpb/v3election.ts";
import { LockRequest, LockResponse } from "../../wire/gen/v3lockpb/v3lock.ts";
import type { SpaceRejection } from "../contract/space.ts";

const method = (path: string, request: object, response: object) => ({ path, request, response });
const lock = method("/v3lockpb.Lock/Lock", LockRequest, LockResponse);
const campaign = method("/v3electionpb.Election/Campaign", election.CampaignRequest, election.CampaignResponse);
const proclaim = method("/v3electionpb.Election/Proclaim", election.ProclaimRequest, election.ProclaimResponse);
const [name, key, value] = ["name", "leader/1", "value"].map((text) => Buffer.from(text));
const puts = (length: number): object[] =>
  Array.from({ length }, (_, at) => ({ requestPut: { key: Buffer.from(`k${at}`), value } }));

describe.each<[string, object, object]>([
  ["Put", methods.put, { key, value }],
  ["Txn", methods.txn, { success: puts(1) }],
  ["a Txn with a past range", methods.txn, { success: [{ requestRange: { key, revision: 1n } }, ...puts(1)] }],
  ["a wide Txn", methods.txn, { success: puts(1_500) }],
  ["LeaseGrant", methods.leaseGrant, { TTL: 60n }],
  ["Lock", lock, { name, lease: 1n }],
  ["Lock without a lease", lock, { name }],
  ["Campaign", campaign, { name, lease: 1n, value }],
  ["Proclaim", proclaim, { leader: { name, key, rev: 2n, lease: 1n }, value }],
])("%s", (_name, sent, fields) => {
  async function start(kind: SpaceRejection["kind"]) {
    const running = await ServiceMember.start({ maxTxnOps: 2_000 });
    const { client } = running.connect();
    await running.run(call(client, methods.leaseGrant, { ID: 1n, TTL: 600n }));
    await running.run(call(client, methods.put, { key, lease: 1n }));
    await running.scheduler.runFor(100);
    const { spaceGate } = running.member;
    const rejection = { kind, demand: { costBytes: 1, writeClass: "ordinary" } } as const;
    for (const check of ["checkPut", "checkTxn", "checkLeaseGrant"] as const)
      vi.spyOn(spaceGate, check).mockReturnValue(rejection);
    vi.spyOn(spaceGate, "mustWait").mockReturnValue(true);
    const proposals = vi.spyOn(running.member, "propose");
    const abort = new AbortController();
    const outcome = outcomeOf(call(client, sent as Method<object, object>, fields, { signal: abort.signal }));
    await running.scheduler.runFor(100);
    expect(proposals).not.toHaveBeenCalled();
    return { running, outcome, abort };
  }

  test("is rejected without space", async () => {
    const { running, outcome } = await start("full");
    expect(await running.run(outcome)).toBe("mvcc: database space exceeded");
  });

  test("waits for space", async () => {
    const { running, outcome } = await start("deferred");
    vi.restoreAllMocks();
    expect(await running.run(outcome)).toBe("ok");
  });

  test("is not proposed after its call has ended", async () => {
    const { running, abort } = await start("deferred");
    abort.abort();
    await running.scheduler.runFor(1);
    vi.restoreAllMocks();
    const proposals = vi.spyOn(running.member, "propose");
    await running.scheduler.runFor(100);
    expect(proposals).not.toHaveBeenCalled();
  });
});
